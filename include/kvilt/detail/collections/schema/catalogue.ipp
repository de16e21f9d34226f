// The parts of Catalogue that do not depend on the store type.
#pragma once

#include <kvilt/detail/collections/schema/catalogue.hpp>
#include <kvilt/detail/collections/schema/catalogue_format.hpp>
#include <kvilt/detail/collections/schema/collections_in_use.hpp>
#include <kvilt/detail/collections/schema/declaration.hpp>
#include <kvilt/detail/collections/schema/notes.hpp>

#include <algorithm>

namespace kvilt::inline KVILT_ABI::detail::collections {

inline std::string page_key(std::uint64_t page) { return catalogue_key(page_key_prefix, std::to_string(page)); }

// Whether changing the entry from `before` to `after` might mark a pass over the rows as finished. If so, the rows must
// be made durable before the entry is written. Merely adding a collection or a schema returns false.
inline bool describes_rows(const CatalogueEntry& before, const CatalogueEntry& after) {
    const auto is_retired = [](const CatalogueSchema& schema) { return schema.state == SchemaState::retired; };
    return !before.upgrader.empty() || before.staging != 0 || before.garbage.size() > after.garbage.size() ||
           std::count_if(before.schemas.begin(), before.schemas.end(), is_retired) <
               std::count_if(after.schemas.begin(), after.schemas.end(), is_retired);
}

KVILT_DECL Catalogue::Catalogue(void* backend, const Calls& calls, std::shared_ptr<void>& in_use,
                                const detail::CataloguePlace& place)
    : backend_(backend), calls_(calls), in_use_(CollectionsInUse::at(in_use)) {
    auto keys = in_use_->copy().attach(place);
    if (!keys) return;
    // The root matters only for what the entries cannot restore: its flags, and the generation of new names.
    if (const auto stored = read_root();
        stored && (!check_writable(stored->bytes.value_or("")) || stored->root.first_generation != 0))
        keys->emplace_back(map_catalogue_key);
    for (const Bytes marker : {replica_key_prefix, lost_key_prefix}) keys->push_back(catalogue_key(marker, ""));
    for (const std::string& key : *keys) protect_key(key);
    static_cast<void>(names("table")); // finds, and thereby protects, the entries of both kinds
    in_use_->copy().save();
}

KVILT_DECL void Catalogue::protect(const StoredEntry& stored) const {
    CatalogueCopy& copy = in_use_->copy();
    if (copy.record(stored.key, *stored.bytes, stored.entry.generation) && stored.entry.kind == "table")
        protect_key(sequence_key(stored.entry.number));
    copy.save();
}

KVILT_DECL void Catalogue::protect_key(const std::string& key) const {
    const Result<Value> value = calls_.read(backend_, key);
    if (!value.ok()) return;
    if (key.starts_with(sequence_key_prefix)) {
        if (*value) in_use_->copy().reserve(key, **value);
    } else if (!*value || !key.starts_with(entry_key_prefix)) { // find() records an entry, with its generation
        in_use_->copy().record(key, value->value_or(""), 0);
    }
}

KVILT_DECL void Catalogue::protect(const Batch& written) const {
    in_use_->set_survey(nullptr);
    CatalogueCopy& copy = in_use_->copy();
    written.for_each([&](const LogRecord& record) {
        const Bytes key = record.key();
        if (record.kind() != RecordKind::put || !is_in_catalogue(key) || key.starts_with(page_key_prefix)) return;
        if (key.starts_with(sequence_key_prefix))
            copy.reserve(key, record.value());
        else if (key != map_catalogue_key || !check_writable(record.value()))
            copy.record(key, record.value());
    });
    copy.save();
}

KVILT_DECL Result<void> Catalogue::check_not_lost(const CatalogueEntry& vacant) const {
    if (vacant.generation < salvage_leap) return {};
    KVILT_TRY_ASSIGN(marker, calls_.read(backend_, catalogue_key(lost_key_prefix, "")));
    if (!marker) return {};
    return failure(Errc::corruption, "create collection",
                   vacant.name +
                       " may be one of the maps or tables whose catalogue entries salvage could not recover: "
                       "salvage this store again, with .older_copy set to a restored backup to recover them, or with "
                       ".abandon_lost_collections to do without them");
}

KVILT_DECL Catalogue::RingLock::RingLock(std::shared_ptr<void>& in_use) : in_use_(*CollectionsInUse::at(in_use)) {
    in_use_.ring_mutex().lock();
}

KVILT_DECL Catalogue::RingLock::~RingLock() { in_use_.ring_mutex().unlock(); }

KVILT_DECL Result<void> Catalogue::make_durable() const { return calls_.sync(backend_); }

KVILT_DECL Result<StoredEntry> Catalogue::find(std::string_view name) const {
    KVILT_TRY_ASSIGN(root, read_root());
    StoredEntry stored{{.name = std::string(name), .generation = root.root.first_generation},
                       catalogue_key(entry_key_prefix, name)};
    if (root.bytes) stored.required = FlaggedRecord(*root.bytes).required;
    KVILT_TRY_ASSIGN(bytes, calls_.read(backend_, stored.key));
    if (!bytes) {
        KVILT_TRY_ASSIGN(obsolete, calls_.read(backend_, catalogue_key(ring_entry_key_prefix, name)));
        if (obsolete) return obsolete_catalogue();
        return stored;
    }
    KVILT_TRY(FlaggedRecord(*bytes).required.check_read(name));
    KVILT_TRY_ASSIGN(entry, decode_entry(*bytes));
    if (entry.name != name) return damaged_catalogue();
    stored.required.to_write |= FlaggedRecord(*bytes).required.to_write;
    stored.entry = std::move(entry);
    stored.bytes = std::move(bytes);
    protect(stored);
    return stored;
}

KVILT_DECL Result<StoredEntry> Catalogue::find_again(const CatalogueEntry& known) const {
    const auto is_it = [&](const StoredEntry& one) {
        return !one.entry.kind.empty() && one.entry.number == known.number;
    };
    KVILT_TRY_ASSIGN(same, find(known.name));
    if (is_it(same)) return same;
    KVILT_TRY_ASSIGN(all, names(known.kind));
    for (const std::string& name : all) {
        KVILT_TRY_ASSIGN(other, find(name));
        if (is_it(other)) return other;
    }
    const char* const fate = same.entry.find_note(reserved_note) != nullptr
                                 ? " is gone for good: give a new collection another name"
                                 : " was dropped: reopen it if the name is in use again";
    return failure(Errc::not_found, "use collection", "the " + known.kind + " " + known.name + fate);
}

KVILT_DECL Result<bool> Catalogue::replace(StoredEntry& stored, CatalogueEntry next) const {
    if (stored.entry.kind.empty() && !next.kind.empty()) KVILT_TRY(check_not_lost(stored.entry));
    KVILT_TRY(prepare(stored));
    const std::uint64_t number = next.number;
    next.generation = next_generation(stored.entry.generation, number);
    if (describes_rows(stored.entry, next)) KVILT_TRY(calls_.settle(backend_));
    std::string bytes = encode_entry(next);
    KVILT_TRY_ASSIGN(replaced, calls_.swap(backend_, stored.key, stored.bytes, bytes));
    if (!replaced) return false;
    in_use_->observe(number, next.generation);
    stored.entry = std::move(next);
    stored.bytes = std::move(bytes);
    protect(stored);
    return true;
}

KVILT_DECL Result<bool>
Catalogue::replace_all(std::span<Replacement> changes,
                       detail::FunctionRef<Result<bool>(const Batch&, const AllEqual&)> commit) const {
    Batch entries;
    std::vector<ExpectedValue> expected;
    for (auto& [stored, next] : changes) {
        if (stored->entry.kind.empty() && !next.kind.empty()) KVILT_TRY(check_not_lost(stored->entry));
        KVILT_TRY(prepare(*stored));
        next.generation = next_generation(stored->entry.generation, next.number);
        expected.push_back({stored->key, stored->bytes});
        entries.add({.key = stored->key, .cell = {.value = encode_entry(next)}});
    }
    KVILT_TRY(settle());
    KVILT_TRY_ASSIGN(replaced, commit(entries, AllEqual{expected}));
    if (!replaced) return false;
    for (const Replacement& one : changes) in_use_->observe(one.next.number, one.next.generation);
    KVILT_TRY(make_durable());
    for (const auto& [stored, next] : changes) protect(StoredEntry{next, stored->key, encode_entry(next)});
    return true;
}

KVILT_DECL Result<void> Catalogue::prepare(const StoredEntry& stored) const {
    KVILT_TRY(stored.required.check_write(stored.entry.name));
    if (stored.bytes) return check_not_replica();
    return change_root([&](CatalogueRoot& root) {
        if (root.names.empty() || root.names.back() != stored.entry.name) root.names.push_back(stored.entry.name);
    });
}

KVILT_DECL std::uint64_t Catalogue::next_generation(std::uint64_t stored, std::uint64_t number) const {
    return std::max(stored, in_use_->observe(number, 0).load()) + 1;
}

KVILT_DECL Result<void>
Catalogue::read_each(std::uint64_t count, detail::FunctionRef<std::string(std::uint64_t)> key_of,
                     detail::FunctionRef<Result<void>(std::uint64_t, const Result<Value>&)> use) const {
    constexpr std::size_t together_max = 512;
    for (std::uint64_t first = 0; first < count; first += together_max) {
        std::vector<std::string> keys;
        while (keys.size() < together_max && first + keys.size() < count) keys.push_back(key_of(first + keys.size()));
        const std::vector<Bytes> views(keys.begin(), keys.end());
        std::vector<Value> values(keys.size());
        KVILT_TRY_ASSIGN(is_read, calls_.read_together(backend_, views, values.data()));
        for (std::size_t n = 0; n < keys.size(); ++n)
            KVILT_TRY(use(first + n, is_read ? Result<Value>(std::move(values[n])) : read(keys[n])));
    }
    return {};
}

KVILT_DECL Result<std::vector<std::string>> Catalogue::listed_names() const {
    KVILT_TRY_ASSIGN(root, read_root());
    std::vector<std::string>& candidates = root.root.names;
    const auto key_of = [](std::uint64_t page) { return page_key(page); };
    const auto add = [&](std::uint64_t, const Result<Value>& bytes) -> Result<void> {
        if (!bytes.ok()) return std::unexpected(bytes.error());
        if (!*bytes) return failure(Errc::corruption, "list collections", "a page of collection names is missing");
        KVILT_TRY_ASSIGN(more, ValueCodec<std::vector<std::string>>::decode(**bytes));
        for (const std::string& name : more) candidates.push_back(name);
        return {};
    };
    KVILT_TRY(read_each(root.root.pages, key_of, add));
    return std::move(candidates);
}

// Up to kvilt 0.23, two short names of the same length could get the same number in different generations. No such
// numbers arise any more, so a process looks for them only once.
struct CatalogueSurvey {
    std::map<std::uint64_t, std::string> owners{}; // the first entry that lists each number
    std::vector<std::uint64_t> shared{};           // the numbers that another entry lists too
    std::vector<std::string> patterns{};           // the names of probes
};

inline std::vector<std::uint64_t> numbers_of(const CatalogueEntry& entry) {
    std::vector<std::uint64_t> numbers = entry.garbage;
    if (!entry.kind.empty()) numbers.push_back(entry.number);
    if (entry.staging != 0) numbers.push_back(entry.staging);
    for (const CatalogueIndex& index : entry.indexes) numbers.push_back(index.number);
    return numbers;
}

KVILT_DECL Result<std::shared_ptr<const CatalogueSurvey>> Catalogue::survey() const {
    if (auto known = in_use_->survey()) return known;
    const auto found = std::make_shared<CatalogueSurvey>();
    const auto names = listed_names();
    if (!names && names.error() != Errc::corruption) return std::unexpected(names.error());
    if (!names) return found; // Redis has evicted a page
    const auto name_of = [&](std::uint64_t n) -> const std::string& { return names->at(static_cast<std::size_t>(n)); };
    const auto key_of = [&](std::uint64_t n) { return catalogue_key(entry_key_prefix, name_of(n)); };
    const auto add = [&](std::uint64_t n, const Result<Value>& bytes) -> Result<void> {
        const std::string& name = name_of(n);
        if (!bytes.ok() && bytes.error() != Errc::corruption) return std::unexpected(bytes.error());
        const Result<CatalogueEntry> entry = decode_entry(bytes.ok() && *bytes ? Bytes(**bytes) : "");
        if (!entry) return {};
        if (entry->kind.empty() && name.contains('*')) found->patterns.push_back(name);
        if (entry->number != derive_number({.name = name}, "rows"))
            found->owners.emplace(entry->number, ""); // even a dropped collection keeps its number from new names
        for (const std::uint64_t number : numbers_of(*entry)) {
            std::string& owner = found->owners[number];
            if (owner.empty()) owner = name;
            if (owner != name) found->shared.push_back(number);
        }
        return {};
    };
    KVILT_TRY(read_each(names->size(), key_of, add));
    in_use_->set_survey(found);
    return found;
}

KVILT_DECL Result<std::uint64_t> Catalogue::number_for(const CatalogueEntry& vacant) const {
    const std::uint64_t number = derive_number(vacant, "rows");
    if (vacant.generation != 0 || vacant.name.size() > colliding_name_bytes_max) return number;
    KVILT_TRY_ASSIGN(known, survey());
    const auto owner = known->owners.find(number);
    return owner == known->owners.end() || owner->second == vacant.name ? number : derive_number(vacant, "other rows");
}

KVILT_DECL Result<detail::LeanVector<StoredEntry>> Catalogue::sharers_of(std::uint64_t number,
                                                                         std::string_view name) const {
    detail::LeanVector<StoredEntry> sharers;
    KVILT_TRY_ASSIGN(known, survey());
    if (std::find(known->shared.begin(), known->shared.end(), number) == known->shared.end()) return sharers;
    KVILT_TRY_ASSIGN(names, listed_names());
    for (const std::string& other : names) {
        KVILT_TRY_ASSIGN(stored, find(other));
        for (const std::uint64_t listed : numbers_of(stored.entry))
            if (listed == number && other != name) sharers.push_back(stored);
    }
    return sharers;
}

KVILT_DECL Result<StoredEntry> Catalogue::probe_for(std::string_view name) const {
    KVILT_TRY_ASSIGN(known, survey());
    std::string_view closest;
    for (const std::string& pattern : known->patterns)
        if (matches_pattern(pattern, name) && pattern.size() > closest.size()) closest = pattern;
    return closest.empty() ? Result<StoredEntry>() : find(closest);
}

KVILT_DECL Result<std::vector<std::string>> Catalogue::names(std::string_view kind) const {
    KVILT_TRY_ASSIGN(candidates, listed_names());
    std::vector<std::string> found;
    for (const std::string& name : candidates) {
        KVILT_TRY_ASSIGN(stored, find(name));
        if (stored.entry.kind == kind) found.push_back(name);
    }
    std::sort(found.begin(), found.end());
    found.erase(std::unique(found.begin(), found.end()), found.end());
    return found;
}

KVILT_DECL Result<Catalogue::StoredRoot> Catalogue::read_root() const {
    KVILT_TRY_ASSIGN(bytes, calls_.read(backend_, map_catalogue_key));
    if (!bytes) return StoredRoot();
    KVILT_TRY_ASSIGN(root, decode_root(*bytes));
    return StoredRoot{std::move(root), std::move(bytes)};
}

KVILT_DECL Result<void> Catalogue::change_root(const std::function<void(CatalogueRoot&)>& change) const {
    constexpr std::size_t page_names = 32; // keep the root small, because every open() reads it
    KVILT_TRY(check_not_replica());
    for (;;) {
        KVILT_TRY_ASSIGN(stored, read_root());
        if (stored.bytes) KVILT_TRY(check_writable(*stored.bytes));
        CatalogueRoot& root = stored.root;
        // Two writers may write the same page concurrently. That is harmless, because they write the same contents:
        // names are only ever appended, and a full page is written out before the next name is added.
        if (root.names.size() >= page_names) {
            const std::string key = page_key(root.pages++);
            const std::string page(ValueBytes<std::vector<std::string>>{std::exchange(root.names, {})});
            KVILT_TRY_ASSIGN(present, calls_.read(backend_, key));
            KVILT_TRY(calls_.swap(backend_, key, present, page));
        }
        change(root);
        KVILT_TRY_ASSIGN(done, calls_.swap(backend_, map_catalogue_key, stored.bytes, ValueBytes<CatalogueRoot>{root}));
        if (done) return {};
    }
}

KVILT_DECL Result<bool> Catalogue::is_replica() const {
    if (in_use_->is_being_filled()) return true;
    KVILT_TRY_ASSIGN(position_key, calls_.read(backend_, catalogue_key(replica_key_prefix, "")));
    if (!position_key) return false;
    KVILT_TRY_ASSIGN(position, calls_.read(backend_, *position_key));
    return position.has_value();
}

KVILT_DECL Result<void> Catalogue::check_not_replica() const {
    KVILT_TRY_ASSIGN(follows, is_replica());
    if (!follows) return {};
    if (in_use_->is_being_filled())
        return failure(Errc::read_only, "change collection",
                       "this replica's initial copy is incomplete: wait for it, or reopen the store to abandon it");
    return failure(Errc::read_only, "change collection",
                   "this store is a replica, so its collections and indexes must come from the source store: change "
                   "the source first, or promote this store by erasing the key in which apply() keeps its position");
}

KVILT_DECL bool Catalogue::is_read_only() const {
    const Result<bool> swapped = calls_.swap(backend_, map_catalogue_key, "?", "?"); // no root has this value
    return !swapped.ok() && swapped.error() == Errc::read_only;
}

inline void merge_into(std::vector<std::string>& names, const std::vector<std::string>& other) {
    for (const std::string& name : other)
        if (std::find(names.begin(), names.end(), name) == names.end()) names.push_back(name);
}

inline void merge_into(CatalogueRoot& root, const CatalogueRoot& other) {
    root.pages = std::max(root.pages, other.pages);
    root.first_generation = std::max(root.first_generation, other.first_generation);
    merge_into(root.names, other.names);
    merge_into(root.dropping, other.dropping);
}

// Merges two conflicting catalogue entries for the same name on a ring. A collection's number is derived from its name,
// so both entries describe the same rows, and the result must list the schemas of both. If the entries disagree on the
// kind, or one of them is a drop, the later generation wins. Keys, untagged values and enums do not show who wrote
// them, so a disagreement about them leaves a note that makes open() fail. Leaderless rings have no indexes or upgrades
// to merge.
inline void merge_into(CatalogueEntry& entry, CatalogueEntry other) {
    // A drop wins a tie, because it may already have erased the rows.
    if (std::pair(other.generation, other.kind.empty()) > std::pair(entry.generation, entry.kind.empty()))
        std::swap(entry, other);
    if (entry.kind.empty() || entry.kind != other.kind || entry.number != other.number) return;
    const std::string& ours = entry.schemas[0].shape;
    const std::string& theirs = other.schemas[0].shape;
    if (entry.key != other.key || (ours != theirs && !(is_tagged(ours) && is_tagged(theirs))))
        return entry.add_note({0, mixed_note, entry.key + " -> " + ours, other.key + " -> " + theirs});
    note_clashing_enumerators(entry, other);
    for (const CatalogueSchema& schema : other.schemas) {
        const std::size_t known = entry.find_schema(schema.shape, schema.migration);
        if (known == entry.schemas.size())
            entry.schemas.push_back(schema);
        else if (schema.state == SchemaState::live)
            entry.schemas[known].state = SchemaState::live;
    }
    for (const CatalogueDefault& note : other.defaults)
        if (std::find(entry.defaults.begin(), entry.defaults.end(), note) == entry.defaults.end())
            entry.defaults.push_back(note);
}

template <class T>
Result<Catalogue::Value> merge_all(const std::vector<std::string>& siblings, Result<T> (*decode)(Bytes)) {
    KVILT_TRY_ASSIGN(merged, decode(siblings.front()));
    for (std::size_t n = 1; n < siblings.size(); ++n) {
        KVILT_TRY_ASSIGN(other, decode(siblings[n]));
        merge_into(merged, std::move(other));
    }
    if constexpr (std::is_same_v<T, CatalogueEntry>)
        return encode_entry(merged);
    else
        return std::string(ValueBytes<T>{merged});
}

KVILT_DECL Result<Catalogue::Value> Catalogue::merge_siblings(Bytes key, std::vector<std::string> siblings) {
    if (siblings.empty()) return Value();
    if (siblings.size() == 1) return std::move(siblings.front());
    for (const std::string& one : siblings) KVILT_TRY(check_writable(one));
    std::sort(siblings.begin(), siblings.end());
    if (key == map_catalogue_key) return merge_all(siblings, decode_root);
    if (key.starts_with(page_key_prefix)) return merge_all(siblings, ValueCodec<std::vector<std::string>>::decode);
    return merge_all(siblings, decode_entry);
}

} // namespace kvilt::inline KVILT_ABI::detail::collections
