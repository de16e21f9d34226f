// Implements renaming and dropping.
#pragma once

#include <kvilt/detail/codec/schema_tree.hpp>
#include <kvilt/detail/collections/row_commit.hpp>
#include <kvilt/detail/collections/schema/catalogue_format.hpp>
#include <kvilt/detail/collections/schema/collections_in_use.hpp>
#include <kvilt/detail/collections/schema/rename_and_drop.hpp>
#include <kvilt/detail/collections/schema/upgrade_lease.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>

#include <algorithm>
#include <set>

namespace kvilt::inline KVILT_ABI::detail::collections {

// The entry that remains under the name of a dropped or renamed collection. If a migration links it to others, or it
// is retired, its rows still matter in older stores. The entry then keeps the history to check later releases against.
inline CatalogueEntry vacated(CatalogueEntry entry) {
    if (entry.find_note(used_note) == nullptr && entry.find_note(reserved_note) == nullptr)
        return {.name = entry.name, .number = entry.number, .generation = entry.generation, .garbage = entry.garbage};
    const std::vector<std::uint64_t> garbage = entry.garbage;
    entry.cancel_upgrade();
    for (const CatalogueIndex& index : std::exchange(entry.indexes, {})) entry.add_garbage(index); // for its notes
    entry.garbage = garbage;
    entry.staging = 0;
    erase_where(entry.defaults, [](const CatalogueDefault& note) { return note.field == mixed_note; });
    entry.kind.clear();
    return entry;
}

inline Result<void> check_may_become_tenant(const Catalogue& catalogue, const CatalogueEntry& entry,
                                            const std::string& name) {
    const CollectionsInUse::Pattern pattern = catalogue.in_use()->pattern_of(name);
    KVILT_TRY(check_not_retired_tenant(catalogue, name, pattern.text));
    if (pattern.text.empty()) return check_not_older_tenant(catalogue, name, entry.stage().first);
    for (const CatalogueSchema& schema : entry.schemas)
        if (name != pattern.text && schema.stage() == entry.stage() &&
            pattern.outline.starts_with(outline_of(entry.kind, entry.key, schema)))
            return {};
    return unlike_tenants(name, pattern.text);
}

template <class Backend>
Result<void> rename_entry(const Catalogue& catalogue, detail::AnyBackend& erased, std::string_view kind,
                          std::string_view from, std::string_view to) {
    Backend backend(erased);
    return until_committed([&]() -> Result<bool> {
        KVILT_TRY_ASSIGN(source, catalogue.find(from));
        KVILT_TRY_ASSIGN(target, catalogue.find(to));
        if (source.entry.kind != kind)
            return failure(Errc::not_found, "rename",
                           "the store has no " + std::string(kind) + " " + std::string(from));
        if (from == to) return true;
        if (!target.entry.kind.empty())
            return failure(Errc::exists, "rename",
                           "the store already has a " + target.entry.kind + " " + target.entry.name);
        KVILT_TRY(target.entry.check_not_reserved("rename"));
        KVILT_TRY(check_may_become_tenant(catalogue, source.entry, target.entry.name));
        for (const CatalogueEntry* linked : {&source.entry, &target.entry})
            if (linked->find_note(used_note) != nullptr)
                return failure(
                    Errc::incompatible, "rename",
                    "older stores need " + linked->name +
                        " under this name for a migration that takes a transaction: keep the name, or declare "
                        "the new one with kvilt::renamed_from()");
        KVILT_TRY(catalogue.prepare(source));
        KVILT_TRY(catalogue.prepare(target));
        KVILT_TRY(catalogue.make_durable());
        CatalogueEntry moved = source.entry;
        moved.name = to;
        erase_where(moved.defaults, [](const CatalogueDefault& note) { return note.field == renamed_note; });
        moved.generation = catalogue.next_generation(std::max(moved.generation, target.entry.generation), moved.number);
        CatalogueEntry left = vacated(moved);
        left.name = from;
        left.garbage = target.entry.garbage;
        RowCommit<Backend> commit(backend, source.key);
        KVILT_TRY(commit.read());
        if (commit.stored() != *source.bytes) return false;
        commit.expect(target.key, target.bytes);
        commit.put(source.key, encode_entry(left));
        commit.put(target.key, encode_entry(moved));
        KVILT_TRY_ASSIGN(done, commit.commit({}));
        KVILT_TRY(catalogue.make_durable());
        for (const std::string_view name : {to, from}) static_cast<void>(catalogue.find(name)); // for the CatalogueCopy
        return done;
    });
}

// Finishes dropping `name`, along with any drops that a crash interrupted.
inline Result<void> finish_drops(const Catalogue& catalogue, std::string_view name, const RowWork& work) {
    KVILT_TRY_ASSIGN(stored, catalogue.read_root());
    CatalogueRoot& seen = stored.root;
    const bool is_listed = !seen.dropping.empty() || !seen.garbage.empty();
    seen.dropping.emplace_back(name);
    for (const std::string& one : seen.dropping) {
        KVILT_TRY_ASSIGN(entry, catalogue.find(one));
        KVILT_TRY(erase_garbage(catalogue, std::move(entry), work));
    }
    for (const std::uint64_t number : seen.garbage) KVILT_TRY(work.erase(work, number));
    if (!is_listed) return {};
    KVILT_TRY(catalogue.make_durable()); // the erases must be durable before we unlist the garbage
    return catalogue.change_root([&](CatalogueRoot& root) {
        for (const std::string& one : seen.dropping) std::erase(root.dropping, one);
        for (const std::uint64_t number : seen.garbage) std::erase(root.garbage, number);
    });
}

inline Result<void> check_was_upgraded(const Catalogue& catalogue, const CatalogueEntry& entry, DropMode mode) {
    if (!mode.upgrades_jointly || entry.find_note(used_note) == nullptr ||
        catalogue.in_use()->was_audited(entry.number))
        return {};
    return failure(Errc::incompatible, "drop",
                   "a store that skips releases still needs " + entry.name +
                       " for a migration: pass it to kvilt::upgrade() first, and drop it afterwards");
}

inline std::unexpected<Error> other_kind(const CatalogueEntry& entry, const std::string& kind) {
    return failure(Errc::incompatible, "retire",
                   entry.name + " names a " + kind + ": call kvilt::retire_" + kind + "()");
}

// Fails if the same call would go wrong in an older store, which still has a collection under this name.
inline Result<void> check_may_retire(const Catalogue& catalogue, const CatalogueEntry& vacant, std::string_view kind,
                                     DropMode mode) {
    if (!vacant.kind.empty()) return other_kind(vacant, vacant.kind);
    CatalogueEntry last = vacant;
    for (std::set<std::string> seen; seen.insert(last.name).second;) {
        const CatalogueDefault* const note = last.find_note(reserved_note);
        if (note == nullptr && seen.size() > 1 &&
            !catalogue.in_use()->has_mention(CollectionsInUse::Mention::retired, last.name))
            return failure(Errc::incompatible, "retire",
                           vacant.name + " is the name of " + last.name +
                               " in older stores: remove this call, or retire the new name first");
        if (note != nullptr && !note->value.empty() && note->value != kind) return other_kind(vacant, note->value);
        if (note == nullptr || !note->value.empty()) return check_was_upgraded(catalogue, last, mode);
        KVILT_TRY_ASSIGN(successor, catalogue.find(note->shape));
        last = std::move(successor.entry);
    }
    return damaged_catalogue();
}

// Reserves a name that no collection of the caller's kind has. Returns false if the entry has changed.
inline Result<bool> reserve_vacant(const Catalogue& catalogue, StoredEntry& stored, std::string_view kind,
                                   DropMode mode) {
    KVILT_TRY(check_may_retire(catalogue, stored.entry, kind, mode));
    if (stored.entry.find_note(reserved_note) != nullptr) return true;
    CatalogueEntry next = reserved(stored.entry, kind);
    if (next.schemas.empty()) next.number = derive_number(next, "reserved"); // a renamed collection has the old one
    return catalogue.replace(stored, std::move(next));
}

// Moves the collection's keys to the garbage. Returns false if the entry has changed.
inline Result<bool> vacate(const Catalogue& catalogue, StoredEntry& stored, DropMode mode) {
    const CatalogueEntry& entry = stored.entry;
    if (catalogue.in_use()->count(entry.number) != 0)
        return failure(Errc::locked, "drop",
                       entry.name + " is open in this process: first destroy the other handles to this map or "
                                    "table, and any batches that use them");
    KVILT_TRY(check_was_upgraded(catalogue, entry, mode));
    KVILT_TRY(stored.required.check_write(entry.name));
    KVILT_TRY(catalogue.change_root([&](CatalogueRoot& root) { root.dropping.push_back(entry.name); }));
    CatalogueEntry left = vacated(mode.reserves_name ? reserved(entry, entry.kind) : entry);
    left.garbage.push_back(entry.number);
    if (entry.staging != 0) left.garbage.push_back(entry.staging);
    for (const CatalogueIndex& index : entry.indexes) left.garbage.push_back(index.number);
    return catalogue.replace(stored, std::move(left));
}

// Sets `was_dropped` as soon as that is committed.
inline Result<void> drop_one(const Catalogue& catalogue, std::string_view kind, std::string_view name,
                             const RowWork& work, DropMode mode, bool& was_dropped) {
    for (;;) {
        KVILT_TRY_ASSIGN(stored, catalogue.find(name));
        const bool found = stored.entry.kind == kind;
        if (found || mode.reserves_name) {
            KVILT_TRY_ASSIGN(is_done,
                             found ? vacate(catalogue, stored, mode) : reserve_vacant(catalogue, stored, kind, mode));
            if (!is_done) continue;
        }
        was_dropped |= found;
        return finish_drops(catalogue, name, work);
    }
}

inline Result<void> note_retired_pattern(const Catalogue& catalogue, const std::string& pattern) {
    for (;;) {
        KVILT_TRY_ASSIGN(store, catalogue.find(store_notes_name));
        CatalogueEntry next = store.entry;
        next.number = derive_number({.name = store_notes_name}, "notes");
        next.add_note({0, retired_pattern_note, pattern});
        KVILT_TRY_ASSIGN(replaced, catalogue.replace(store, std::move(next)));
        if (replaced) return {};
    }
}

// Retiring a pattern forbids new tenants, drops the existing ones, and then reserves the name of its probe. After that,
// it never drops anything again.
inline Result<void> retire(const Catalogue& catalogue, std::string_view kind, std::string_view name,
                           const RowWork& work, DropMode mode, bool& was_dropped) {
    using Mention = CollectionsInUse::Mention;
    CollectionsInUse& known = *catalogue.in_use();
    const auto pattern_of = [&](std::string_view one) {
        return known.has_mention(Mention::declared, one) ? std::string() : known.pattern_of(one).text;
    };
    const std::string pattern = pattern_of(name);
    if (name.contains('*') && (pattern != name || name == "*"))
        return failure(Errc::incompatible, "retire",
                       std::string(name) +
                           (name == "*" ? " would reserve every name: drop the tenants instead"
                                        : " is a pattern: first pass its kvilt::declare_each() to kvilt::upgrade()"));
    if (pattern.empty() || (pattern != name && known.has_mention(Mention::retired, name)))
        return drop_one(catalogue, kind, name, work, mode, was_dropped);
    if (pattern != name)
        return failure(Errc::incompatible, "retire",
                       std::string(name) + " is a tenant: delete it with kvilt::drop_" + std::string(kind) +
                           "(), retire the whole pattern " + pattern +
                           ", or pass its own declaration to kvilt::upgrade()");
    if (!known.pattern_of(name).outline.starts_with(kind))
        return other_kind({pattern}, kind == "map" ? "table" : "map");
    KVILT_TRY_ASSIGN(probe, catalogue.find(pattern));
    if (probe.entry.find_note(reserved_note) != nullptr) return {};
    KVILT_TRY(note_retired_pattern(catalogue, pattern));
    KVILT_TRY_ASSIGN(names, catalogue.names(kind));
    for (const std::string& one : names)
        if (pattern_of(one) == pattern)
            KVILT_TRY(drop_one(catalogue, kind, one, work, {.upgrades_jointly = true}, was_dropped));
    return drop_one(catalogue, kind, name, work, mode, was_dropped);
}

KVILT_DECL Result<bool> drop(const Catalogue& catalogue, std::string_view kind, std::string_view name,
                             const RowWork& work, DropMode mode) {
    bool was_dropped = false;
    const Result<void> done = (mode.reserves_name ? retire : drop_one)(catalogue, kind, name, work, mode, was_dropped);
    // A program retires a collection at every start, and its upgrade may just have filled the disk.
    if (!done && !(mode.reserves_name && (done.error() == Errc::full || done.error() == Errc::read_only)))
        return std::unexpected(done.error());
    if (mode.reserves_name) catalogue.in_use()->note_mention(CollectionsInUse::Mention::retired, name);
    return was_dropped;
}

KVILT_DECL Result<bool> drop_index(const Collection& table, const std::vector<std::string_view>& fields,
                                   const RowWork& work) {
    const Catalogue& catalogue = table.catalogue();
    const auto is_named = [&](const CatalogueIndex& index) {
        const auto is_it = [&](const CatalogueIndex& own) { return own.number == index.number; };
        const auto members = codec::SchemaTree::parse(index.members);
        if (!members || std::any_of(table.indexes().begin(), table.indexes().end(), is_it)) return false;
        const detail::LeanVector<codec::SchemaPart>& parts = members->root().type->parts;
        return std::equal(parts.begin(), parts.end(), fields.begin(), fields.end(),
                          [](const codec::SchemaPart& part, std::string_view field) {
                              return IndexedName(part.name).field == field;
                          });
    };
    const auto is_selected = [&](const CatalogueIndex& index) {
        return index.state != IndexState::building && is_named(index);
    };
    for (;;) {
        KVILT_TRY_ASSIGN(current, table.writable(RecordKind::tombstone));
        StoredEntry stored = current->stored();
        CatalogueEntry entry = stored.entry;
        const bool meets_upgrade = table.program().is_shared && !entry.upgrader.empty() &&
                                   std::any_of(entry.indexes.begin(), entry.indexes.end(), is_named);
        KVILT_TRY_ASSIGN(cancels, meets_upgrade ? has_lapsed(catalogue, entry) : Result<bool>(false));
        if (cancels) entry.cancel_upgrade();
        if (!entry.discard_indexes(is_selected) && !cancels) return false;
        const auto exclusive = catalogue.in_use()->add(entry.number, table.program().signature(), true);
        if (!exclusive) return failure(Errc::locked, "drop index", entry.name + ": " + exclusive.error().subject);
        if (!entry.upgrader.empty())
            return failure(Errc::locked, "drop index", entry.name + " is being upgraded: try again later");
        KVILT_TRY_ASSIGN(replaced, catalogue.replace(stored, std::move(entry)));
        if (!replaced) continue;
        KVILT_TRY(erase_garbage(catalogue, std::move(stored), work));
        return true;
    }
}

} // namespace kvilt::inline KVILT_ABI::detail::collections
