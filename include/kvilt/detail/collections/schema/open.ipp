// Opens a collection, building indexes and running migrations as needed.
// docs/decisions/0049-schema-changes.md
#pragma once

#include <kvilt/detail/collections/schema/collections_in_use.hpp>
#include <kvilt/detail/collections/schema/open.hpp>
#include <kvilt/detail/collections/schema/schema_history.hpp>
#include <kvilt/detail/core/exceptions.hpp>

#include <algorithm>

namespace kvilt::collections {

KVILT_DECL Result<void> erase_garbage(const Catalogue& catalogue, StoredEntry stored, const RowWork& work) {
    if (stored.entry.garbage.empty()) return {};
    for (const std::uint64_t number : stored.entry.garbage) KVILT_TRY(work.erase(work, number));
    CatalogueEntry clean = stored.entry;
    clean.garbage.clear();
    KVILT_TRY(catalogue.replace(stored, std::move(clean)));
    return {};
}

// Returns true if rows of the schema at `position` still need one of the unnumbered `functions`, and false if they have
// already been converted. Fails with Errc::incompatible if that is ambiguous.
inline Result<bool> precedes(const CatalogueEntry& entry, std::size_t position,
                             const std::vector<const Conversion*>& functions, const std::string& present) {
    const CatalogueSchema& schema = entry.schemas[position];
    const Fit as_present = fit_of(schema.shape, present);
    Fit as_any = Fit::unreadable;
    // The best fit between `schema` and any function argument type that the catalogue recorded before it.
    Fit as_earlier = Fit::unreadable;
    Fit as_later = Fit::unreadable;
    for (const Conversion* function : functions) {
        if (function->from.text == schema.shape) return true;
        const Fit fit = fit_of(schema.shape, function->from.text);
        const std::size_t recorded = entry.find_schema(function->from.text, 0);
        as_any = std::max(as_any, fit);
        if (recorded == entry.schemas.size()) continue;
        Fit& best = recorded < position ? as_earlier : as_later;
        best = std::max(best, fit);
    }
    if (as_any == Fit::unreadable) return false;
    if (as_present == Fit::unreadable) return true;
    const bool fits_present = as_present == Fit::lossless;
    if (as_later == Fit::lossless || (as_later == Fit::lossy && !fits_present)) return true;
    // Handle a schema that was recorded after the function's argument type. If kvilt 0.6.0 recorded it and it fits the
    // current type, its rows may already have been converted.
    if (as_earlier == Fit::lossless && !(schema.imported && fits_present)) return true;
    if (as_earlier == Fit::lossy && schema.imported && fits_present) return false;
    if (schema.state == SchemaState::retired) return true;
    return failure(
        Errc::incompatible, "open",
        "cannot tell whether rows of type " + schema.shape +
            " need the conversion function: add a function that takes exactly this type, or use kvilt::migration<N>()");
}

KVILT_DECL Result<void> assign_stages(CatalogueEntry& entry, const Declaration& program) {
    const Stage newest = entry.stage();
    std::vector<const Conversion*> fresh;
    for (const Conversion& function : program.conversions) {
        const std::size_t recorded = entry.find_schema(function.from.text, 0);
        if (recorded == entry.schemas.size() || entry.schemas[recorded].stage() == newest) fresh.push_back(&function);
    }
    if (fresh.empty()) return {};
    for (std::size_t n = 0; n < entry.schemas.size(); ++n) {
        CatalogueSchema& schema = entry.schemas[n];
        if (schema.stage() != newest) continue;
        KVILT_TRY_ASSIGN(stays, schema.shape == program.type.text ? Result<bool>(false)
                                                                  : precedes(entry, n, fresh, program.type.text));
        if (!stays) ++schema.conversion;
    }
    // Add the functions' argument types to the catalogue, even if no row has those types. This tells later programs
    // that the functions have been applied.
    for (const Conversion* function : fresh)
        if (entry.find_schema(function->from.text, 0) == entry.schemas.size())
            entry.schemas.push_back({function->from.text, 0, newest.second, SchemaState::retired});
    return {};
}

// Whether the declared index `own` takes the place of `stored`. That is the case if `stored` has another version of the
// same computed key, or if it indexes as a whole (as kvilt 0.13 did) the vector whose elements `own` indexes.
inline bool replaces(const CatalogueIndex& own, const CatalogueIndex& stored) {
    const auto newer = typed::SchemaTree::parse(own.members);
    const auto older = typed::SchemaTree::parse(stored.members);
    if (!newer || !older || newer->root().type->parts.size() != older->root().type->parts.size()) return false;
    bool found = false;
    for (std::size_t n = 0; n < newer->root().type->parts.size(); ++n) {
        const IndexedName now(newer->root().type->parts[n].name);
        const IndexedName then(older->root().type->parts[n].name);
        if (now.field != then.field || now.is_computed != then.is_computed) return false;
        found |= now.is_computed || (now.is_multi_valued && !then.is_multi_valued && own.unique == stored.unique);
    }
    return found;
}

// Step 3 of an upgrade: see Opener.
inline void publish_upgrade(CatalogueEntry& entry, const Declaration& program) {
    entry.upgrader.clear();
    const CatalogueEntry before = entry;
    entry.discard_indexes([&](const CatalogueIndex& index) {
        bool is_declared = false;
        bool is_replaced = false;
        for (const CatalogueIndex& own : program.indexes) {
            is_declared |= own.is_like(index);
            is_replaced |= replaces(own, index);
        }
        return (is_replaced && !is_declared) ||
               (index.state == IndexState::disabled && before.find_index(index) != nullptr);
    });
    for (CatalogueIndex& index : entry.indexes)
        if (index.state == IndexState::building) index.state = IndexState::readable;
    for (CatalogueDefault& one : entry.defaults) one.pending = false;
}

// Returns advice for a message that mentions a codec without a name, which kvilt 0.13 and earlier allowed.
inline const char* codec_advice(std::string_view message) noexcept {
    return message.contains("user()") ? "; if you have only named an existing codec, set its `schema` to \"\"" : "";
}

// Migrations and index builds
//
// An upgrade adds indexes, applies migrations, or both. It has four steps. Steps 1 and 3, and the end of step 4, are
// each a single write to the catalogue entry.
//
//   1. Begin. Record an `upgrader`, add the new indexes as `building`, and assign a `staging` number if there are
//      migrations.
//   2. Build. Read each row, write its migrated form to the staging area, and add it to the new indexes.
//   3. Publish. Record the new schema, mark the indexes as readable, and drop any indexes that they replace.
//   4. Move. Replace each original row with its staged form.
//
// Invariants:
//   1. Until step 3, no row changes and no schema is recorded. An error, or an open() by a different program, cancels
//      the upgrade and leaves no trace. After a crash, the same program resumes it.
//   2. Every commit in steps 2 and 4 is fenced. If the entry has changed, the opener rereads it and starts over.
//   3. Concurrent writers maintain `building` indexes. While a staging area exists, their writes fail.
//   4. A migrated row is staged in the same commit as its index entries and is later moved atomically, so rows and
//      indexes agree even if the migration function is not deterministic.
//   5. A replica receives both rows and index entries from its source, so it never starts, resumes or cancels an
//      upgrade itself.
class Opener {
public:
    Opener(Catalogue catalogue, Declaration program, const RowWork& work)
        : catalogue_(std::move(catalogue)), program_(std::make_shared<const Declaration>(std::move(program))),
          signature_(program_->signature()), work_(work) {}

    [[gnu::cold]] Result<std::shared_ptr<const Collection>> open(bool creates) {
        KVILT_TRY(check_computed_keys());
        constexpr int steps_max = 10'000; // each step makes progress, unless programs keep cancelling each other
        for (int steps = 0; steps < steps_max; ++steps) {
            const std::uint64_t number = stored_.entry.number;
            const std::uint64_t newest = catalogue_.in_use()->observe(number, 0).load();
            KVILT_TRY_ASSIGN(stored, catalogue_.find(program_->name));
            if (stored.entry.number == number) stored.newest = newest;
            stored_ = std::move(stored);
            KVILT_TRY_ASSIGN(done, stored_.entry.kind.empty() ? create(creates) : step());
            if (done) return std::make_shared<const Collection>(catalogue_, program_, stored_, history_, use_);
        }
        return named({Errc::locked, 0, "", "other programs keep changing its definition: try again later"});
    }

private:
    const char* operation() const noexcept { return program_->kind == "map" ? "open map" : "open table"; }
    std::unexpected<Error> named(const Error& error) const {
        return failure(error.code, operation(), program_->name + ": " + error.subject + codec_advice(error.subject));
    }

    // The catalogue knows a function only by its name and version, so two such indexes would mix their entries.
    Result<void> check_computed_keys() const {
        const std::vector<CatalogueIndex>& indexes = program_->indexes;
        for (std::size_t n = 0; n < indexes.size(); ++n)
            for (std::size_t earlier = 0; earlier < n; ++earlier)
                if (indexes[n].is_like(indexes[earlier]) && indexes[n].members.contains('@'))
                    return named({Errc::invalid_argument, 0, "",
                                  "the index " + indexes[n].members +
                                      " is declared twice: give each computed key a name of its own"});
        return {};
    }

    // Returns the entry as it should be once the program has opened it, and sets history_.
    Result<CatalogueEntry> plan(const CatalogueEntry& entry) {
        auto target = declare(entry, *program_);
        if (!target) return named(target.error());
        auto history = SchemaHistory::open(*target, program_);
        if (!history) return named(history.error());
        history_ = std::move(*history);
        return target;
    }

    // An exclusive use lasts until open() returns, so that no other version can open the collection between steps.
    Result<void> use(bool exclusive) {
        auto added = catalogue_.in_use()->add(stored_.entry.number, signature_, exclusive);
        if (!added) return named(added.error());
        (exclusive ? exclusive_ : use_) = std::move(*added);
        return {};
    }

    Result<bool> create(bool creates) {
        const Declaration& program = *program_;
        if (!creates)
            return failure(Errc::not_found, operation(), "the store has no " + program.kind + " " + program.name);
        CatalogueEntry entry = stored_.entry;
        entry.kind = program.kind;
        entry.number = derive_number(entry, "rows");
        entry.key = program.key;
        KVILT_TRY_ASSIGN(target, plan(entry));
        // Create the entry without indexes, and build them afterwards as an upgrade. The collection is not necessarily
        // empty: a salvaged store may have kept the rows while losing their catalogue entry.
        KVILT_TRY_ASSIGN(created, catalogue_.replace(stored_, std::move(target)));
        has_created_ = created;
        return false;
    }

    Result<bool> step() {
        KVILT_TRY(check_kind_and_key());
        KVILT_TRY(use(false));
        CatalogueEntry base = stored_.entry;
        if (base.upgrader != signature_ || work_.build == nullptr) base.cancel_upgrade();
        KVILT_TRY_ASSIGN(target, plan(base));
        const bool has_indexes = std::all_of(program_->indexes.begin(), program_->indexes.end(), [&](const auto& own) {
            const CatalogueIndex* const found = target.find_index(own);
            return found != nullptr && found->state == IndexState::readable;
        });
        // Whether the only work left is to clean up after a migration or after another program's upgrade. If so, a full
        // disk must not make open() fail.
        const bool cleans_up = base.upgrader.empty() && (base.staging != 0 || !stored_.entry.upgrader.empty());
        Result<bool> done = advance(base, target, has_indexes);
        if (!done && has_indexes && (done.error() == Errc::read_only || (cleans_up && done.error() == Errc::full)))
            return true; // open anyway: reads will work, although writes may fail
        return done;
    }

    // Enforces invariant 5 by failing on a replica. The check is skipped if this open() created the catalogue entry,
    // because replication will overwrite that entry with the source store's before any rows arrive.
    Result<void> check_not_replica() const {
        KVILT_TRY_ASSIGN(is_replica, catalogue_.is_replica());
        if (!is_replica || has_created_) return {};
        return named({Errc::read_only, 0, "",
                      "this store is a replica, so its indexes must come from the source store: upgrade the source "
                      "first, or promote this store by erasing the key in which apply() keeps its position"});
    }

    Result<void> check_kind_and_key() const {
        const CatalogueEntry& entry = stored_.entry;
        if (entry.kind != program_->kind)
            return failure(Errc::incompatible, "open",
                           entry.name + " is a " + entry.kind + ", not a " + program_->kind + ": choose another name");
        if (entry.key == program_->key) return {};
        return failure(Errc::incompatible, operation(),
                       entry.name + " has keys of type " + entry.key + ", not " + program_->key +
                           ": the key type cannot change, because the encoded keys determine the order of the rows" +
                           codec_advice(entry.key));
    }

    // Returns true if nothing is left to do.
    Result<bool> advance(CatalogueEntry base, const CatalogueEntry& target, bool has_indexes) {
        constexpr std::size_t legacy_bytes_max = 4'096; // above this, decoding the list on every open() is too slow
        const bool migrates = work_.move_staged != nullptr && history_->has_earlier_stages() &&
                              (program_->migration != 0 || !program_->indexes.empty() || !base.indexes.empty());
        const auto is_listed = [&](const CatalogueIndex& own) { return target.find_index(own) != nullptr; };
        if (migrates || !has_indexes || !target.garbage.empty() || !stored_.entry.upgrader.empty() ||
            stored_.key == map_catalogue_key)
            KVILT_TRY(check_not_replica());
        if (stored_.key == map_catalogue_key && stored_.bytes->size() > legacy_bytes_max &&
            !std::exchange(has_imported_, true)) {
            static_cast<void>(catalogue_.import_legacy_list()); // a full or read-only store can still be opened
        } else if (!base.upgrader.empty() &&
                   (migrates != (base.staging != 0) ||
                    !std::all_of(program_->indexes.begin(), program_->indexes.end(), is_listed))) {
            // The upgrade was started with different migration functions, or the entry is corrupt.
            KVILT_TRY(abandon());
        } else if (!base.upgrader.empty()) {
            KVILT_TRY(build(target));
        } else if (base.staging != 0 && work_.move_staged != nullptr) {
            KVILT_TRY(move_staged());
        } else if (migrates || !has_indexes) {
            KVILT_TRY(use(true));
            base.upgrader = signature_;
            if (migrates) base.staging = derive_number(base, "staging");
            add_missing_indexes(base, target);
            KVILT_TRY(catalogue_.replace(stored_, std::move(base)));
        } else if (target != stored_.entry) {
            KVILT_TRY(catalogue_.replace(stored_, target));
        } else if (!target.garbage.empty() && work_.erase != nullptr && !std::exchange(has_erased_, true)) {
            static_cast<void>(erase_garbage(catalogue_, stored_, work_)); // on error, the next open() resumes
        } else {
            // Sync even though we changed nothing, because another thread may have just written the entry.
            KVILT_TRY(catalogue_.make_durable());
            return true;
        }
        return false;
    }

    // Adds the program's indexes that `target` lacks to `entry`, and pins the defaults of their fields.
    void add_missing_indexes(CatalogueEntry& entry, CatalogueEntry target) const {
        for (CatalogueIndex index : program_->indexes) {
            if (target.find_index(index) != nullptr) continue;
            index.number = derive_number(entry, (index.unique ? "unique " : "index ") + index.members);
            entry.indexes.push_back(index);
            target.indexes.push_back(index);
            pin_defaults(entry, index);
        }
    }

    // Also pins fields nested in an indexed field, because an old row may have the struct but lack a field added later.
    // A computed key may depend on any field, so it pins them all.
    void pin_defaults(CatalogueEntry& entry, const CatalogueIndex& index) const {
        const auto row = typed::SchemaTree::parse(program_->type.text);
        const auto members = typed::SchemaTree::parse(stored_shape_of(index.members));
        if (!row || !members || !program_->type.text.starts_with('{')) return; // a user codec has no fields
        std::vector<NestedField> indexed = nested_fields(*members);
        bool is_computed = false;
        for (NestedField& one : indexed) {
            is_computed |= IndexedName(one.path).is_computed;
            if (const std::size_t at = one.path.find("[]"); at != std::string::npos) one.path.erase(at, 2);
        }
        for (const NestedField& field : nested_fields(*row)) {
            const auto is_it = [&](const NestedField& one) { return one.path == field.path; };
            if ((is_computed || std::any_of(indexed.begin(), indexed.end(), is_it)) &&
                !pinned_default(entry, program_->migration, field.path, field.shape))
                entry.defaults.push_back({program_->migration, field.path, std::string(field.shape),
                                          program_->type.defaults[field.owner][field.position], true});
        }
    }

    // Cancels the upgrade. Returns false if the entry has changed concurrently.
    Result<bool> abandon() {
        CatalogueEntry entry = stored_.entry;
        entry.cancel_upgrade();
        Result<bool> replaced = catalogue_.replace(stored_, entry);
        if (!replaced && replaced.error() == Errc::full && make_room(entry.garbage))
            replaced = catalogue_.replace(stored_, entry);
        if (replaced == true) static_cast<void>(erase_garbage(catalogue_, stored_, work_));
        return replaced;
    }

    // Erases the keys of an upgrade that has filled the disk. A full store accepts only erases, so this must happen
    // before the cancellation can be recorded. Erasing first is safe only if no other thread or process can still
    // publish the upgrade. If the upgrade is attempted again, it writes the keys anew.
    bool make_room(const std::vector<std::uint64_t>& garbage) {
        if (program_->is_shared) return false;
        use_ = exclusive_ = nullptr;
        const auto alone = catalogue_.in_use()->add(stored_.entry.number, "cancel " + signature_, true);
        const auto current = catalogue_.find(program_->name);
        if (!alone || !current || current->bytes != stored_.bytes) return false;
        // The staged rows are erased last. If this loop is interrupted, the next attempt at the upgrade needs those
        // rows to find the index entries that must be replaced.
        for (const std::uint64_t number : garbage)
            if (!work_.erase(work_, number) || !catalogue_.make_durable()) return false;
        return true;
    }

    Result<void> build(CatalogueEntry target) {
        KVILT_TRY(use(true));
        const auto working = Definition::of(catalogue_, stored_, history_, nullptr);
        working->entry = target;
        Result<void> built;
        KVILT_TRY_BLOCK { built = work_.build(work_, *working, *program_); }
        KVILT_CATCH(...) {
            static_cast<void>(abandon());
            detail::rethrow();
        }
        if (built) {
            publish_upgrade(target, *program_);
            KVILT_TRY(catalogue_.replace(stored_, std::move(target)));
            return {};
        }
        // If the catalogue entry has changed, ignore the error and start over. It may have been caused by another
        // process's cleanup rather than by the rows.
        if (!working->fence.holds() || abandon() == false) return {};
        return built;
    }

    Result<void> move_staged() {
        KVILT_TRY(use(true));
        const auto working = Definition::of(catalogue_, stored_, history_, nullptr);
        const Result<void> moved = work_.move_staged(work_, *working);
        if (!moved) return working->fence.holds() ? moved : Result<void>();
        CatalogueEntry entry = stored_.entry;
        entry.staging = 0;
        for (CatalogueSchema& schema : entry.schemas)
            if (schema.stage() < entry.stage()) schema.state = SchemaState::retired;
        KVILT_TRY(catalogue_.replace(stored_, std::move(entry)));
        return {};
    }

    Catalogue catalogue_;
    std::shared_ptr<const Declaration> program_;
    std::string signature_;
    RowWork work_;
    StoredEntry stored_{};
    std::shared_ptr<const SchemaHistory> history_{};
    CollectionUse use_{};
    CollectionUse exclusive_{};
    bool has_created_ = false;
    bool has_imported_ = false;
    bool has_erased_ = false;
};

KVILT_DECL Result<std::shared_ptr<const Collection>> open_declared(const Catalogue& catalogue, Declaration&& program,
                                                                   const RowWork& work, bool creates) {
    return Opener(catalogue, std::move(program), work).open(creates);
}

} // namespace kvilt::collections
