// Applies a program's declaration to a catalogue entry, and keeps a collection's definition up to date.
#pragma once

#include <kvilt/detail/collections/collection.hpp>
#include <kvilt/detail/collections/schema/catalogue_format.hpp>
#include <kvilt/detail/collections/schema/collections_in_use.hpp>
#include <kvilt/detail/collections/schema/edit_checks.hpp>
#include <kvilt/detail/collections/schema/schema_history.hpp>
#include <kvilt/detail/collections/schema/upgrade_lease.hpp>
#include <kvilt/detail/core/assert.hpp>

#include <algorithm>

namespace kvilt::inline KVILT_ABI::detail::collections {

inline std::unexpected<Error> older_program(const std::string& why) {
    return failure(Errc::incompatible, "open",
                   "a newer version of the program has " + why +
                       ": use that version, or pass its migrations or their placeholder");
}

// Whether `field` of a row is a wider version of `member` of an index.
inline bool outgrows(const codec::SchemaPart& field, const codec::SchemaPart& member) {
    const IndexedName name(member.name);
    if (name.is_computed || name.field != field.name) return false;
    if (name.is_multi_valued && field.type->parts.size() != 1) return false;
    const std::string_view type = name.is_multi_valued ? field.type->parts[0].text : field.text;
    const std::string indexed = stored_schema_text_of(member.text);
    return type != indexed && fit_of(indexed, type) == Fit::lossless;
}

// Disables the indexes whose field has been widened, because their keys cannot represent the new values.
inline void disable_outgrown_indexes(CatalogueEntry& entry, const Declaration& program) {
    if (entry.indexes.empty()) return;
    const auto row = codec::SchemaTree::parse(program.type.text);
    for (CatalogueIndex& index : entry.indexes) {
        if (index.state != IndexState::readable || program.declares(index)) continue;
        const auto members = codec::SchemaTree::parse(index.members);
        if (!row || !members) continue;
        for (const codec::SchemaPart& member : members->root().type->parts)
            for (const codec::SchemaPart& field : row->root().type->parts)
                if (outgrows(field, member)) index.state = IndexState::disabled;
    }
}

KVILT_DECL Result<CatalogueEntry> declare(const CatalogueEntry& stored, const Declaration& program) {
    const Stage newest = stored.stage();
    if (program.migration < newest.first) return older_program("applied migration " + std::to_string(newest.first));
    CatalogueEntry entry = stored;
    if (program.migration > newest.first) {
        if (entry.find_note(consecutive_note) == nullptr) entry.add_note({newest.first, consecutive_note});
        if (program.placeholder > newest.first) entry.add_note({program.placeholder, placeholder_note});
        // A migration may change any field, so it invalidates the entries of all indexes.
        entry.discard_indexes([](const CatalogueIndex& index) { return index.state != IndexState::building; });
    }
    const std::size_t own = entry.find_schema(program.type.text, program.migration);
    if (own == entry.schemas.size())
        entry.schemas.push_back(
            {program.type.text, program.migration, program.migration == newest.first ? newest.second : 0});
    if (entry.schemas[own].stage() < newest) return older_program("converted its rows from this type to a newer one");
    entry.schemas[own].state = SchemaState::live;
    disable_outgrown_indexes(entry, program);
    if (!program.is_draft) KVILT_TRY(check_edits(stored, entry, program));
    if (entry != stored) KVILT_TRY(add_notes(entry, program)); // otherwise, see record_notes()
    return entry;
}

KVILT_DECL std::shared_ptr<Definition> Definition::of(const Catalogue& catalogue, const StoredEntry& stored,
                                                      std::shared_ptr<const SchemaHistory> schemas,
                                                      CollectionUse user) {
    auto made = std::make_shared<Definition>();
    made->entry = stored.entry;
    made->required = stored.required;
    made->is_tagged = collections::is_tagged(stored.entry.schemas[0].shape);
    made->set_history(std::move(schemas));
    made->in_use = catalogue.in_use();
    made->use = std::move(user);
    if (stored.entry.staging != 0 && stored.entry.upgrader.empty()) made->catalogue = catalogue;
    made->schema_check.key = stored.key;
    made->schema_check.value = stored.bytes;
    made->schema_check.newest = &made->in_use->observe(stored.entry.number, stored.entry.generation);
    made->schema_check.generation = std::max(stored.entry.generation, stored.newest);
    made->schema_check.owner = made.get();
    made->schema_check.self = std::shared_ptr<const detail::SchemaCheck>(made, &made->schema_check);
    return made;
}

KVILT_DECL void Definition::set_history(std::shared_ptr<const SchemaHistory> schemas) {
    history = std::move(schemas);
    tag = history->tag();
    has_unknown_fields = history->has_unknown_fields();
}

KVILT_DECL StoredEntry Definition::stored() const {
    return {entry, schema_check.key, schema_check.value, schema_check.generation, required};
}

KVILT_DECL void Definition::reserve_id(Bytes key, Bytes id) const {
    if (CatalogueCopy::id_number(id) <= reserved_id.load(std::memory_order_acquire)) return;
    const std::uint64_t bound = in_use->copy().reserve(key, id);
    in_use->copy().save();
    reserved_id.store(bound, std::memory_order_release);
}

KVILT_DECL ReservedIds& Definition::reserved_ids() const { return in_use->reserved_ids(entry.number); }

KVILT_DECL bool Definition::predates_migration(Bytes stored) const noexcept {
    return entry.staging != 0 && history->is_before(stored, entry.stage());
}

KVILT_DECL Result<std::optional<std::string>> Definition::staged_form(Bytes row_key, Bytes stored) const {
    if (!catalogue || !predates_migration(stored)) return std::optional<std::string>();
    return catalogue->read(row_prefix(entry.staging).append(row_key));
}

KVILT_DECL Result<std::string> Definition::upgrade(Bytes key, Bytes stored) const {
    if (!catalogue || key.empty()) return history->upgrade(stored);
    KVILT_TRY_ASSIGN(staged, staged_form(key.substr(rows_of(entry).size()), stored));
    return history->upgrade(staged ? Bytes(*staged) : stored);
}

KVILT_DECL Result<std::string> Definition::merge(Bytes replaced, std::string row) const {
    return history->merge(replaced, std::move(row));
}

KVILT_DECL Collection::Collection(Catalogue catalogue, std::shared_ptr<const Declaration> program,
                                  const StoredEntry& stored, std::shared_ptr<const SchemaHistory> history,
                                  CollectionUse use)
    : catalogue_(std::move(catalogue)), program_(std::move(program)), rows_(rows_of(stored.entry)),
      tagged_(is_tagged(program_->type.text)), use_(std::move(use)) {
    type_tag_ = tag_of(program_->type.text);
    own_tag_ = tag_of(program_->type.text, program_->migration);
    if (program_->migration == 0) plain_tag_ = type_tag_;
    for (const CatalogueIndex& index : program_->indexes) {
        const CatalogueIndex* const found = stored.entry.find_index(index);
        KVILT_ASSERT(found != nullptr && found->state == IndexState::readable); // or queries would miss rows
        indexes_.push_back(*found);
    }
    for (const CatalogueIndex& index : indexes_) index_prefixes_.push_back(entries_of_index(stored.entry, index));
    unrecorded_ = !detail::yields(declare(stored.entry, *program_), stored.entry);
    may_have_predecessor_ = stored.entry.number != derive_number({.name = stored.entry.name}, "rows");
    opened_generation_ = stored.entry.generation;
    opened_name_ = stored.entry.name;
    if (!program_->is_draft) catalogue_.in_use()->note_opened(stored.entry.number, stored.key);
    newest_ = install(stored, std::move(history))->schema_check.newest;
}

KVILT_DECL bool Collection::knows(Bytes stored) const noexcept {
    return !tagged_ || definition().history->knows(stored);
}

KVILT_DECL Result<void> Collection::recognize(Bytes stored) const {
    if (knows(stored)) return {};
    KVILT_TRY_ASSIGN(fresh, reload());
    if (fresh->write_error && !fresh->history->knows(stored)) return std::unexpected(*fresh->write_error);
    return {};
}

KVILT_DECL Result<std::string> Collection::upgrade(Bytes key, Bytes stored) const {
    KVILT_TRY(recognize(stored));
    return definition().upgrade(key, stored);
}

KVILT_DECL bool Collection::is_confirmed_by(const Catalogue::Value& entry, std::optional<std::size_t> index) const {
    const Definition& known = definition();
    const auto confirms = [&](const CatalogueEntry& one) {
        return one.kind == program_->kind && one.key == program_->key && one.number == known.entry.number &&
               one.stage() == known.entry.stage() && one.staging == known.entry.staging &&
               (!index ||
                (check_index(one, *index) && one.find_index(indexes_[*index])->state == IndexState::readable));
    };
    if (!entry) return false;
    if (entry == known.schema_check.value) return confirms(known.entry);
    if (!FlaggedRecord(*entry).required.check_read(known.entry.name)) return false;
    const Result<CatalogueEntry> changed = decode_entry(*entry);
    return changed && confirms(*changed);
}

KVILT_DECL Result<void> Collection::check_exists() const {
    const Definition* current = &definition();
    bool is_stale = !current->schema_check.holds();
    if (!is_stale && program_->is_shared) { // one request, whereas reload() needs two
        KVILT_TRY_ASSIGN(bytes, catalogue_.read(current->schema_check.key));
        is_stale = bytes != current->schema_check.value;
    }
    if (is_stale) {
        KVILT_TRY_ASSIGN(fresh, reload());
        current = fresh;
    }
    if (current->entry.kind == program_->kind && current->entry.key == program_->key) return {};
    KVILT_ASSERT(current->write_error.has_value());
    return std::unexpected(*current->write_error);
}

KVILT_DECL Result<void> Collection::check_exists_in(detail::FunctionRef<Result<Catalogue::Value>(Bytes)> read,
                                                    bool is_snapshot) const {
    if (program_->is_shared) {
        KVILT_TRY_ASSIGN(entry, read(entry_key()));
        if (is_confirmed_by(entry, std::nullopt)) return {};
    }
    Result<void> now = check_exists();
    if (now ? !is_snapshot || !may_have_predecessor_ : now.error() != Errc::not_found) return now;
    const Definition& current = definition();
    KVILT_TRY_ASSIGN(bytes, read(current.schema_check.key));
    if (bytes == current.schema_check.value) return {};
    if (!bytes) return now;
    KVILT_TRY_ASSIGN(then, decode_entry(*bytes));
    if (!then.kind.empty() && then.number == current.entry.number) return {};
    if (!now || then.kind.empty()) return now;
    return failure(Errc::incompatible, "use collection",
                   "in this snapshot, " + then.name +
                       " is an earlier collection of that name: take the snapshot after opening it");
}

KVILT_DECL Result<void> Collection::check_index(std::size_t position) const {
    if (program_->is_shared || !definition().schema_check.holds()) KVILT_TRY(reload());
    return check_index(definition().entry, position);
}

KVILT_DECL Result<const Definition*> Collection::for_batch(Batch& batch, RecordKind kind,
                                                           detail::BatchCompletion complete_rows) const {
    // A batch's first erase tries to record missing notes, or a later put would outdate the batch by doing so.
    if (kind != RecordKind::put && definition().lacks_notes && !batch.has_required(definition().schema_check))
        static_cast<void>(writable(RecordKind::put));
    return write(kind, [&](const Definition& current) -> Result<const Definition*> {
        if (current.has_unknown_entries || (kind == RecordKind::put && current.has_unknown_fields)) {
            if (current.has_unknown_sequence)
                return failure(Errc::incompatible, "write",
                               "another program uses this table with kvilt::AutoIncrement, and a batch cannot maintain "
                               "the sequence: use kvilt::transact(), or declare kvilt::AutoIncrement for a bulk load");
            batch.set_completion(complete_rows);
        }
        batch.require(current.schema_check);
        return &current;
    });
}

KVILT_DECL Result<const Definition*> Collection::reload() const {
    const Definition& known = definition();
    if (program_->is_draft) {
        KVILT_TRY(known.schema_check.check());
        return &known;
    }
    const std::uint64_t newest = known.schema_check.newest->load();
    KVILT_TRY_ASSIGN(stored, catalogue_.find_again(known.entry));
    if (known.schema_check.holds() && stored.key == known.schema_check.key && stored.bytes == known.schema_check.value)
        return &known;
    known.schema_check.broken.store(true);
    stored.newest = newest;
    return install(stored, nullptr);
}

KVILT_DECL Result<const Definition*> Collection::writable(RecordKind kind) const {
    for (;;) {
        KVILT_TRY_ASSIGN(fresh, reload());
        if (fresh->needs_notes_for(kind)) {
            KVILT_TRY_ASSIGN(reloads, record_missing_notes(*fresh));
            if (reloads) continue;
        }
        if (!fresh->write_error) return fresh;
        KVILT_TRY_ASSIGN(has_changed, finish_open(*fresh));
        if (!has_changed) return std::unexpected(*fresh->write_error);
    }
}

KVILT_DECL Result<bool> Collection::record_missing_notes(const Definition& current) const {
    if (!current.entry.upgrader.empty()) {
        KVILT_TRY_ASSIGN(has_ended, program_->is_shared ? cancel_lapsed_upgrade(current) : Result<bool>(false));
        if (has_ended) return true;
        return failure(Errc::locked, "use collection",
                       current.entry.name + ": another version of the program is upgrading it, and this version has to "
                                            "change it too: try again later");
    }
    StoredEntry stored = current.stored();
    KVILT_TRY_ASSIGN(was_current, record_notes(catalogue_, stored, *program_));
    return !was_current || stored.entry != current.entry;
}

KVILT_DECL bool Collection::may_disable(const CatalogueIndex& index) const {
    return !program_->is_shared && program_->maintains_indexes && !index.unique &&
           index.state == IndexState::readable && program_->lacks_code_for(index);
}

KVILT_DECL bool Collection::must_retry(const Definition& current, Errc error) const {
    if (error == Errc::conflict) return !current.schema_check.holds();
    if (!program_->is_shared || current.entry.upgrader.empty()) return false;
    const bool may_be_upgrade = error == Errc::incompatible ||
                                error == Errc::invalid_argument || // an entry of the new index may be too long
                                (error == Errc::exists && current.entry.builds_unique_index());
    if (!may_be_upgrade) return false;
    const Result<const Definition*> fresh = reload();
    return fresh && (*fresh != &current || cancel_lapsed_upgrade(current).value_or(false));
}

// The next open() that can erase keys reclaims the upgrade's garbage.
KVILT_DECL Result<bool> Collection::cancel_lapsed_upgrade(const Definition& current) const {
    KVILT_TRY_ASSIGN(lapsed, has_lapsed(catalogue_, current.entry));
    if (!lapsed) return false;
    StoredEntry stored = current.stored();
    CatalogueEntry entry = current.entry;
    entry.cancel_upgrade();
    KVILT_TRY(catalogue_.replace(stored, std::move(entry)));
    current.schema_check.broken.store(true);
    return true;
}

// In a local store, an upgrade with another signature cannot be running while this handle exists.
KVILT_DECL Result<bool> Collection::finish_open(const Definition& current) const {
    CatalogueEntry entry = current.entry;
    if (program_->is_draft || entry.kind != program_->kind || entry.key != program_->key) return false;
    if (program_->is_shared && *current.write_error == Errc::locked) return cancel_lapsed_upgrade(current);
    if (!program_->is_shared && entry.upgrader != program_->signature()) entry.cancel_upgrade();
    auto declared = declare(entry, *program_);
    if (!entry.upgrader.empty() || !declared || declared->stage() != entry.stage() ||
        (!unrecorded_ && *declared != entry) || !SchemaHistory::open(*declared, program_))
        return false;
    entry = std::move(*declared);
    Result<CollectionUse> alone;
    for (CatalogueIndex& index : entry.indexes) {
        if (!may_disable(index)) continue;
        alone = catalogue_.in_use()->add(entry.number, program_->signature(), true);
        if (!alone) return false;
        index.state = IndexState::disabled;
    }
    if (entry == current.entry) return false;
    KVILT_TRY_ASSIGN(is_replica, catalogue_.is_replica());
    if (is_replica) return false;
    StoredEntry stored = current.stored();
    KVILT_TRY(catalogue_.replace(stored, std::move(entry)));
    return true;
}

KVILT_DECL Result<void> Collection::check_index(const CatalogueEntry& entry, std::size_t position) const {
    const CatalogueIndex* const found = entry.find_index(indexes_[position]);
    if (found != nullptr && found->number == indexes_[position].number) return {};
    return failure(Errc::incompatible, "use index",
                   "another program has dropped or replaced the index " + indexes_[position].members + " of " +
                       entry.name + ": reopen the table");
}

KVILT_DECL Result<void> Collection::complete(Definition& next, bool needs_history) const {
    const CatalogueEntry& entry = next.entry;
    if (entry.kind != program_->kind || entry.key != program_->key) // replication may have replaced the entry
        return failure(Errc::incompatible, "write", "it is a " + entry.kind + " with keys of type " + entry.key);
    KVILT_TRY_ASSIGN(declared, declare(entry, *program_));
    if (needs_history) {
        KVILT_TRY_ASSIGN(history, SchemaHistory::open(declared, program_));
        next.set_history(std::move(history));
    }
    KVILT_TRY(next.required.check_write("it"));
    const bool is_leftover = !program_->is_shared && entry.generation == opened_generation_; // see finish_open()
    if (!entry.upgrader.empty() && (entry.staging != 0 || is_leftover))
        return failure(Errc::locked, "write",
                       "a migration is in progress: try again later, or reopen the collection to resume the migration");
    if (declared != entry)
        return failure(unrecorded_ ? Errc::read_only : Errc::incompatible, "write",
                       "the catalogue does not list this program's type: reopen the collection in a writable store");
    for (std::size_t n = 0; n < indexes_.size(); ++n) KVILT_TRY(check_index(entry, n));
    for (const CatalogueIndex& index : entry.indexes) {
        const auto is_it = [&](const CatalogueIndex& own) { return own.number == index.number; };
        if (index.state == IndexState::disabled || std::any_of(indexes_.begin(), indexes_.end(), is_it)) continue;
        if (!program_->maintains_indexes)
            return failure(Errc::incompatible, "write", "it has indexes, which this kind of store cannot maintain");
        if (may_disable(index)) // see finish_open()
            return failure(Errc::incompatible, "write",
                           "it has the index " + index.members +
                               ", which this program cannot maintain: declare it, or destroy the handles that use it");
        KVILT_TRY_ASSIGN(members, codec::SchemaTree::parse(index.members));
        if (members.root().type->parts.empty()) return damaged_catalogue();
        next.unknown_indexes.push_back(
            {index, entries_of_index(entry, index), std::make_shared<const codec::SchemaTree>(std::move(members))});
    }
    next.has_unknown_sequence = !program_->has_sequence && program_->maintains_indexes &&
                                !program_->has_local_indexes && has_sequence_note(entry);
    next.has_unknown_entries = next.has_unknown_sequence || !next.unknown_indexes.empty();
    if (!program_->is_draft &&
        (adds_enumerators(entry, *program_) || (program_->has_sequence && !has_sequence_note(entry))))
        next.lacks_notes = add_notes(declared, *program_) && declared != entry;
    return {};
}

KVILT_DECL const Definition* Collection::install(const StoredEntry& stored,
                                                 std::shared_ptr<const SchemaHistory> history) const {
    const auto next = Definition::of(catalogue_, stored, history != nullptr ? history : definition().history, use_);
    if (const auto allowed = complete(*next, history == nullptr); !allowed)
        next->write_error =
            Error{allowed.error().code, 0, "use collection", stored.entry.name + ": " + allowed.error().subject};
    const std::lock_guard lock(mutex_);
    definitions_.push_back(next);
    const bool is_readable = stored.entry.kind == program_->kind && stored.entry.key == program_->key;
    exists_below_.store(is_readable && !program_->is_shared ? next->schema_check.generation + 1 : 0);
    current_.store(next.get(), std::memory_order_release);
    return next.get();
}

KVILT_DECL Result<void> Collection::check_index_in(const std::optional<std::string>& entry,
                                                   std::size_t position) const {
    const Definition& current = definition();
    if (entry == current.schema_check.value) return check_index(current.entry, position);
    if (entry) {
        KVILT_TRY_ASSIGN(then, decode_entry(*entry));
        const CatalogueIndex* const found = then.find_index(indexes_[position]);
        if (found != nullptr && found->number == indexes_[position].number && found->state == IndexState::readable)
            return {};
    }
    return failure(Errc::incompatible, "use index",
                   "the snapshot does not contain the index " + indexes_[position].members + " of " +
                       current.entry.name + ": take the snapshot after opening the table");
}

KVILT_DECL Result<void> Collection::check_index_in_transaction(const std::optional<std::string>& entry,
                                                               std::size_t position) const {
    const Definition& current = definition();
    if (!entry || entry == current.schema_check.value) return {};
    KVILT_TRY_ASSIGN(then, decode_entry(*entry));
    if (then.kind.empty() || then.number != current.entry.number || check_index_in(entry, position)) return {};
    return failure(Errc::incompatible, "use index",
                   "the transaction's snapshot does not contain the index " + indexes_[position].members + " of " +
                       current.entry.name + ": begin the transaction after opening the table");
}

KVILT_DECL bool Collection::may_have_new_indexes() const noexcept {
    return catalogue().in_use()->may_have_new_indexes();
}

KVILT_DECL Range Collection::all_rows() const { return prefix(rows_); }

KVILT_DECL std::unexpected<Error> key_out_of_range(const std::string& shape) {
    return failure(Errc::invalid_argument, "put", "the key is out of range for the map's key type, " + shape);
}

KVILT_DECL void keep_first_error(std::optional<Error>& first, const Error& error) {
    if (!first) first = error;
}

KVILT_DECL void check_usable_in_migration(const Collection& collection) {
    if (collection.program().is_draft) return;
    const std::string why =
        "an open handle shows " + collection.program().name +
        " after all of its migrations: pass its declaration to t.in() and to the migration's uses()";
    Result<void>(failure(Errc::invalid_argument, "use collection", why)).value();
}

KVILT_DECL std::unexpected<Error> not_in_transaction(const char* operation) {
    return failure(Errc::invalid_argument, operation,
                   "this map or table came from t.in(), but the call cannot be part of a transaction: use the one "
                   "that open() returned");
}

KVILT_DECL void throw_other_store(const char* scope) {
    const std::string why = std::string("the collection belongs to a different store than the ") + scope +
                            ", or is bound to a different transaction";
    Result<void>(failure(Errc::invalid_argument, "use collection", why)).value();
}

} // namespace kvilt::inline KVILT_ABI::detail::collections
