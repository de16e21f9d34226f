// The type-erased state of an open map or table, and the fencing that keeps writes consistent with its schema.
// docs/decisions/0049-make-schema-changes-safe-with-write-fences-and-staged-migrations.md
#pragma once

#include <kvilt/core/batch.hpp>
#include <kvilt/detail/backend/operations.hpp>
#include <kvilt/detail/collections/schema/catalogue.hpp>
#include <kvilt/detail/collections/schema/declaration.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/core/containers/small_buffer.hpp>
#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/detail/core/schema_check.hpp>
#include <kvilt/front/scan_range.hpp>

#include <atomic>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::codec {

class SchemaTree;

} // namespace kvilt::inline KVILT_ABI::detail::codec

namespace kvilt::inline KVILT_ABI::detail::collections {

class ReservedIds;
class SchemaHistory;

// Schema catalogue and fencing
//
// The catalogue stores one entry per collection (schema/catalogue_entry.hpp). The entry lists every schema that the
// collection's rows have had, its indexes, and any upgrade in progress. Several versions of a program may share a
// collection, so each handle holds a Definition: one generation of the entry, interpreted for the handle's own types.
//
// Throughout this directory, "the program" is the version that opened the handle, with the row type, indexes and
// migrations that it declared. An "unknown" field or index is one that only other versions declare.
//
// Invariants:
//   1. An entry changes only by compare-and-set, and every change increases its generation. Entries are never erased,
//      so generations keep increasing across drops. (A replica's catalogue is instead overwritten with its source's,
//      which breaks all schema checks.)
//   2. A program records its schema in the entry before it writes a row, and rows are tagged with their schema (strings
//      and user-encoded values have no tag). A reader that finds an unknown tag reloads the entry.
//   3. A write carries the schema check of the Definition that it was prepared for. If the entry has changed, the write
//      fails with Errc::conflict, and Collection::write() retries it with the new Definition. etcd compares the entry
//      inside the transaction; local engines compare an in-memory generation (CollectionsInUse). Redis and leaderless
//      rings have no schema checks, but they have no indexes or upgrades either.
//   4. A thread that reads a newer entry raises the in-memory generation before it writes a row for that entry.
//   5. A write preserves the fields and maintains the indexes that the program does not declare. If it cannot, it fails
//      with Errc::incompatible.
//   6. A drop changes the entry before it erases a row. A read that may have missed rows therefore checks afterwards
//      that the collection still exists: see check_exists().
//   7. In a remote store, such a check reads the entry through the snapshot that the rows came from. Any other request
//      would need a second connection, and clients that each hold one of a pooler's connections would deadlock.
//
// Index builds and migrations are explained at Upgrade in schema/upgrade.ipp, and index maintenance in index_set.hpp.

// Keeps a collection registered as in use until the last copy is destroyed.
using CollectionUse = std::shared_ptr<const void>;

// Returns a copy of `stored`, updated with everything that the catalogue must record before `program` may write. New
// indexes are not added here. Fails with Errc::incompatible if the program is older than a migration that has already
// been applied.
KVILT_DECL Result<CatalogueEntry> declare(const CatalogueEntry& stored, const Declaration& program);

// An index that the program does not declare but still has to maintain.
struct UnknownIndex {
    CatalogueIndex index;
    std::string prefix;
    std::shared_ptr<const codec::SchemaTree> members;
};

// The encoding of a value that has a schema. Most rows fit in the inline storage, so that a put does not allocate.
struct EncodedRow : detail::SmallBuffer<256> {
    template <class Value>
    EncodedRow(std::uint32_t tag, const Value& value) {
        coding::append(*this, tag);
        codec::ValuePart<Value>::append(*this, value);
    }
};

// One generation of a catalogue entry, interpreted for one program. Immutable once published.
struct Definition {
    detail::SchemaCheck schema_check{};
    CatalogueEntry entry{};
    std::shared_ptr<const SchemaHistory> history{};
    detail::LeanVector<UnknownIndex> unknown_indexes{};
    bool has_unknown_sequence = false;  // only other programs declare AutoIncrement
    bool has_unknown_entries = false;   // there are unknown indexes or an unknown sequence
    bool lacks_notes = false;           // open() could not record what the program's rows mean
    std::optional<Error> write_error{}; // set if the program may not write
    detail::RequiredFlags required{};
    std::uint32_t tag = 0;
    bool is_tagged = false;
    bool has_unknown_fields = false;
    std::shared_ptr<CollectionsInUse> in_use{}; // owns schema check.newest
    // Keeps the collection registered as in use. A batch shares ownership of this Definition through the schema check,
    // so the registration lasts for as long as the batch exists.
    CollectionUse use{};
    mutable std::atomic<std::uint64_t> reserved_id{0}; // caches the result of CatalogueCopy::reserve()

    std::optional<Catalogue> catalogue{}; // set while a published migration has rows left to move

    KVILT_DECL static std::shared_ptr<Definition> of(const Catalogue& catalogue, const StoredEntry& stored,
                                                     std::shared_ptr<const SchemaHistory> schemas, CollectionUse user);

    KVILT_DECL void set_history(std::shared_ptr<const SchemaHistory> schemas);

    KVILT_DECL StoredEntry stored() const;

    // An erase does without the notes, because it may have to make the room for them.
    bool needs_notes_for(RecordKind kind) const noexcept { return kind == RecordKind::put && lacks_notes; }

    // Must be called before the id sequence under `key` is raised to `id`, so that the id is not reused after a
    // salvage.
    KVILT_DECL void reserve_id(Bytes key, Bytes id) const;
    KVILT_DECL ReservedIds& reserved_ids() const;

    // Whether there is a staging area, and this row is from before its migration.
    KVILT_DECL bool predates_migration(Bytes stored) const noexcept;

    // Returns the staged row that `stored` stands for, if there is one. `row_key` excludes the collection's prefix.
    KVILT_DECL Result<std::optional<std::string>> staged_form(Bytes row_key, Bytes stored) const;

    // Converts a row to the program's type. `key` is empty if the row is a past version or cannot have a staged form.
    KVILT_DECL Result<std::string> upgrade(Bytes key, Bytes stored) const;

    // Encodes a value as a row of the program's schema.
    template <class Value>
    auto encode(const Value& value) const {
        if constexpr (codec::has_schema<Value>)
            return EncodedRow(tag, value);
        else
            return ValueBytes<Value>(value);
    }

    // Returns `row` merged with the unknown fields of `replaced`.
    KVILT_DECL Result<std::string> merge(Bytes replaced, std::string row) const;

    // Calls merge() if `replaced` has a different schema from `row`, which must come from encode().
    Result<std::string> keep_unknown_fields(std::string&& row, std::optional<Bytes> replaced) const {
        if (replaced && coding::Reader(*replaced).fixed<std::uint32_t>() != tag) [[unlikely]]
            return merge(*replaced, std::move(row));
        return std::move(row);
    }

    // Like encode(), but preserves the unknown fields of `replaced`.
    template <class Value>
    Result<std::string> encode_over(const Value& value, std::optional<Bytes> replaced) const {
        if constexpr (codec::has_schema<Value>) {
            std::string row;
            if (replaced) row.reserve(replaced->size()); // rows rarely change much in size
            ValueCodec<Value>::append(row, value);
            set_tag(row, tag);
            return keep_unknown_fields(std::move(row), replaced);
        } else {
            return std::string(Bytes(encode(value)));
        }
    }
};

// Shared by all copies of a Map or Table and by their scans. Thread-safe.
class Collection {
public:
    // `history` must be built from the result of declare(), and `stored` must contain all of the program's indexes.
    KVILT_DECL Collection(Catalogue catalogue, std::shared_ptr<const Declaration> program, const StoredEntry& stored,
                          std::shared_ptr<const SchemaHistory> history, CollectionUse use);

    const Catalogue& catalogue() const noexcept { return catalogue_; }
    const Declaration& program() const noexcept { return *program_; }
    const std::string& rows() const noexcept { return rows_; } // the prefix of all row keys
    KVILT_DECL Range all_rows() const;
    std::uint64_t opened_generation() const noexcept { return opened_generation_; } // of the entry, after open()
    const std::string& opened_name() const noexcept { return opened_name_; }        // likewise; may be a former name
    const detail::LeanVector<CatalogueIndex>& indexes() const noexcept { return indexes_; } // in the program's order
    const std::vector<std::string>& index_prefixes() const noexcept { return index_prefixes_; } // one per index
    const Definition& definition() const noexcept { return *current_.load(std::memory_order_acquire); }
    const std::string& entry_key() const noexcept { return definition().schema_check.key; }

    // ---- reading

    // Whether ValueCodec can decode this row directly, without an upgrade.
    bool is_plain(Bytes stored) const noexcept {
        return !tagged_ ||
               (stored.size() >= sizeof(std::uint32_t) && coding::load<std::uint32_t>(stored.data()) == plain_tag_);
    }

    // After a migration, a row of the program's type differs from a plain one only in its tag. If `stored` is such a
    // row, assigns the plain form to `plain` and returns true.
    bool try_retag(Bytes stored, std::string& plain) const {
        if (stored.size() < sizeof own_tag_ || coding::load<std::uint32_t>(stored.data()) != own_tag_) return false;
        coding::assign(plain, stored);
        set_tag(plain, type_tag_);
        return true;
    }

    KVILT_DECL bool knows(Bytes stored) const noexcept;

    // If the row's schema is unknown, reloads the definition, because another program may have just recorded it.
    KVILT_DECL Result<void> recognize(Bytes stored) const;

    [[KVILT_COLD]] KVILT_DECL Result<std::string> upgrade(Bytes key, Bytes stored) const;

    // The fast path of check_exists().
    bool surely_exists(bool in_snapshot) const noexcept {
        return newest_->load(std::memory_order_acquire) < exists_below_.load(std::memory_order_relaxed) &&
               !(in_snapshot && may_have_predecessor_);
    }

    // Whether a state with this catalogue entry surely has the collection, and the program's index at position `index`.
    // If not, the checks below decide.
    KVILT_DECL bool is_confirmed_by(const Catalogue::Value& entry, std::optional<std::size_t> index) const;

    // Fails with Errc::not_found if the collection has been dropped, and with Errc::incompatible if replication has
    // replaced it with one of another kind or key type.
    KVILT_DECL Result<void> check_exists() const;

    // Like check_exists(), but for the state in which `read` looks up a key. For a snapshot, it also fails with
    // Errc::incompatible if the name belongs to another collection there.
    KVILT_DECL Result<void> check_exists_in(detail::FunctionRef<Result<Catalogue::Value>(Bytes)> read,
                                            bool is_snapshot) const;

    // Fails with Errc::incompatible if the program's index at `position` has been dropped or disabled. Call this after
    // the query has taken its snapshot.
    KVILT_DECL Result<void> check_index(std::size_t position) const;

    // Like check_index(), but for a snapshot: `entry` is the catalogue entry as the snapshot sees it. Fails with
    // Errc::incompatible if the index was not yet complete at that point.
    KVILT_DECL Result<void> check_index_in(const std::optional<std::string>& entry, std::size_t position) const;

    // Like check_index_in(), but succeeds if the table did not exist yet, because the transaction then sees only the
    // rows that it has written itself.
    KVILT_DECL Result<void> check_index_in_transaction(const std::optional<std::string>& entry,
                                                       std::size_t position) const;

    // See CollectionsInUse::may_have_new_indexes().
    KVILT_DECL bool may_have_new_indexes() const noexcept;

    // ---- writing

    // Calls attempt(const Definition&), and retries with a fresh definition if the schema check was broken (invariant
    // 3). `kind` is RecordKind::put if the attempt may store a row.
    template <class Attempt>
    std::invoke_result_t<Attempt&, const Definition&> write(RecordKind kind, Attempt attempt) const {
        for (;;) {
            const Definition* current = &definition();
            if (current->write_error || current->needs_notes_for(kind) || !current->schema_check.holds()) [[unlikely]] {
                KVILT_TRY_ASSIGN(fresh, writable(kind));
                current = fresh;
            }
            auto written = attempt(*current);
            if (written.ok() || !must_retry(*current, written.error().code)) [[likely]]
                return written;
        }
    }

    // Returns the definition to use for a write that is added to a batch. If the write depends on the row that it
    // replaces, sets the batch's completion to `complete_rows`.
    KVILT_DECL Result<const Definition*> for_batch(Batch& batch, RecordKind kind,
                                                   detail::BatchCompletion complete_rows) const;

    // Rereads the catalogue entry. Fails with Errc::not_found if the collection was dropped.
    [[KVILT_COLD]] KVILT_DECL Result<const Definition*> reload() const;

    [[KVILT_COLD]] KVILT_DECL Result<const Definition*> writable(RecordKind kind) const;

private:
    KVILT_DECL Result<void> check_index(const CatalogueEntry& entry, std::size_t position) const;

    // Whether a write failed only because `current` is out of date, or lists an index whose builder has died.
    [[KVILT_COLD]] KVILT_DECL bool must_retry(const Definition& current, Errc error) const;

    // Cancels the upgrade of a shared collection if its lease has lapsed. Returns whether to reload.
    KVILT_DECL Result<bool> cancel_lapsed_upgrade(const Definition& current) const;

    // Makes the changes to the entry that open() could not make in a full or read-only store, or that only a writer
    // needs. Returns whether to reload.
    KVILT_DECL Result<bool> finish_open(const Definition& current) const;

    // See Definition::lacks_notes. Returns whether to reload.
    KVILT_DECL Result<bool> record_missing_notes(const Definition& current) const;

    // Whether `index` needs code that the program lacks, and may be disabled so that the program can write. The next
    // program that declares it rebuilds it. That could fail for a unique index, and would disrupt other processes.
    KVILT_DECL bool may_disable(const CatalogueIndex& index) const;

    // Fills in `next`, and returns an error if the program may not write. Keeps the previous history if the program
    // cannot read all rows.
    KVILT_DECL Result<void> complete(Definition& next, bool needs_history) const;

    KVILT_DECL const Definition* install(const StoredEntry& stored, std::shared_ptr<const SchemaHistory> history) const;

    Catalogue catalogue_;
    std::shared_ptr<const Declaration> program_;
    std::string rows_;
    detail::LeanVector<CatalogueIndex> indexes_{};
    std::vector<std::string> index_prefixes_{};
    bool tagged_;
    bool may_have_predecessor_ = false; // another collection may have had this name
    bool unrecorded_ = false;           // open() could not record the program's schema
    // The tag of rows that can be decoded without an upgrade. If the program has migrations, it matches no tag.
    std::uint64_t plain_tag_ = ~std::uint64_t{0};
    std::uint32_t type_tag_ = 0; // the tag that ValueCodec expects
    std::uint32_t own_tag_ = 0;  // the tag that the program writes
    CollectionUse use_;
    std::uint64_t opened_generation_ = 0;
    std::string opened_name_{};
    mutable std::atomic<const Definition*> current_{nullptr};
    const std::atomic<std::uint64_t>* newest_ = nullptr; // as in the schema checks
    mutable std::atomic<std::uint64_t> exists_below_{0}; // the collection is readable while *newest_ is lower
    mutable std::mutex mutex_{};
    mutable detail::LeanVector<std::shared_ptr<Definition>> definitions_{}; // other threads may still use old ones
};

// The error for a put whose key is out of range for the map's key type, which `shape` describes.
[[KVILT_COLD]] KVILT_DECL std::unexpected<Error> key_out_of_range(const std::string& shape);

// Copies `error` to `first` unless that already holds one.
[[KVILT_COLD]] KVILT_DECL void keep_first_error(std::optional<Error>& first, const Error& error);

// Throws Errc::invalid_argument unless the collection belongs to a running upgrade.
[[KVILT_COLD]] KVILT_DECL void check_usable_in_migration(const Collection& collection);

// The error for an `operation` that a collection in a transaction does not offer.
[[KVILT_COLD]] KVILT_DECL std::unexpected<Error> not_in_transaction(const char* operation);

// Throws Errc::invalid_argument for a collection that was passed to a `scope` (such as "snapshot") of another store.
[[KVILT_COLD]] KVILT_DECL void throw_other_store(const char* scope);

template <class Value>
Result<Value> decode_row(const Collection& collection, Bytes key, Bytes stored) {
    if (collection.is_plain(stored)) [[likely]]
        return decode_value<Value>(stored);
    KVILT_TRY_ASSIGN(upgraded, collection.upgrade(key, stored));
    return decode_value<Value>(upgraded);
}

// Stores without schema checks do not notice that a collection has been dropped.
template <class Backend>
concept MayLoseCollections = (!Provides<Backend, Capability::replicated> || Provides<Backend, Trait::schema_checks>) &&
                             !Provides<Backend, Trait::lists_keys>;

template <class Backend>
[[KVILT_ALWAYS_INLINE]] inline bool surely_exists(const Collection& collection, ReadAtOf<Backend> at) noexcept {
    return !MayLoseCollections<Backend> || collection.surely_exists(at.snapshot != nullptr);
}

// Tells absent rows from a collection that another process or a change feed has dropped. Call this after the read.
template <class Backend>
[[KVILT_NOINLINE]] Result<void> check_exists([[maybe_unused]] const Backend& backend,
                                             [[maybe_unused]] const Collection& collection,
                                             [[maybe_unused]] ReadAtOf<Backend> at) {
    if constexpr (MayLoseCollections<Backend>) {
        if (collections::surely_exists<Backend>(collection, at)) return {};
        if (at.snapshot == nullptr && !collections::in_transaction(backend)) return collection.check_exists();
        const auto read = [&](Bytes key) -> Result<Catalogue::Value> {
            Catalogue::Value entry;
            KVILT_TRY(detail::view_value(backend, key, at, [&](Bytes bytes) { entry = bytes; }));
            return entry;
        };
        return collection.check_exists_in(read, !collections::in_transaction(backend));
    }
    return {};
}

// Like Collection::check_index(), for a query that has read at `at`.
template <class Backend>
Result<void> check_index([[maybe_unused]] const Backend& backend, const Collection& table, std::size_t position,
                         [[maybe_unused]] ReadAtOf<Backend> at) {
    if constexpr (MayBeRemote<Backend>)
        if (table.program().is_shared) {
            Catalogue::Value entry;
            KVILT_TRY(detail::view_value(backend, table.entry_key(), at, [&](Bytes bytes) { entry = bytes; }));
            if (table.is_confirmed_by(entry, position)) return {};
            KVILT_TRY(table.check_index(position));
            return table.check_index_in_transaction(entry, position);
        }
    return table.check_index(position);
}

// The slow path of read_row(), which is kept out of line so that it costs lookups no registers.
template <class Backend, class Row>
[[KVILT_COLD, KVILT_NOINLINE]] void check_absent_row(const Backend& backend, const Collection& collection,
                                                     const typename Backend::ReadPoint* snapshot, Row& row) {
    if (auto exists = collections::check_exists(backend, collection, {snapshot}); !exists)
        detail::set_error(row, exists.error());
}

// The callback of read_row(). Its common path ends in a tail call, so that it needs no stack frame when a type-erased
// backend calls it through a pointer.
template <class Value>
class RowDecoder {
public:
    using Row = Result<std::optional<Value>>;

    // `row` must hold an empty optional.
    RowDecoder(const Collection& collection, Row& row) noexcept : collection_(collection), row_(row) {}

    [[KVILT_ALWAYS_INLINE]] void operator()(Bytes stored) {
        // The row is always empty here. Testing that keeps a destructor call out of emplace().
        if (!collection_.is_plain(stored) || row_->has_value()) [[unlikely]]
            return defer(stored);
        if constexpr (detail::DecodesInPlace<Value>)
            ValueCodec<Value>::decode_into(stored, row_->emplace(), status_);
        else
            accept(decode_value<Value>(stored));
    }

    // Completes the row once the backend's read has returned.
    [[KVILT_ALWAYS_INLINE]] void finish(Bytes key) {
        if (is_deferred_) [[unlikely]]
            decode_deferred(key);
        if (!status_) detail::set_error(row_, status_.error());
    }

private:
    // Copies a row that needs an upgrade. That happens after the read, because a migration function may be slow or call
    // the store.
    [[KVILT_NOINLINE]] void defer(Bytes stored) {
        deferred_ = stored;
        is_deferred_ = true;
    }
    [[KVILT_NOINLINE]] void decode_deferred(Bytes key) { accept(decode_row<Value>(collection_, key, deferred_)); }

    void accept(Result<Value>&& decoded) {
        if (decoded.ok())
            row_->emplace(std::move(*decoded));
        else
            status_ = std::unexpected(std::move(decoded).error());
    }

    const Collection& collection_;
    Row& row_;
    std::string deferred_{};
    bool is_deferred_ = false;
    Result<void> status_{};
};

// Returns the value of a row, or an empty optional. This is the counterpart of read_value() for collections.
template <class Value, class Backend>
Result<std::optional<Value>> read_row(const Backend& backend, Bytes key, const Collection& collection,
                                      ReadAtOf<Backend> at = {}) {
    Result<std::optional<Value>> row; // the only object returned, so that the value is never moved
    RowDecoder<Value> decoder(collection, row);
    if (auto present = detail::view_value(backend, key, at, decoder); !present.ok()) {
        detail::set_error(row, present.error());
    } else if (*present) {
        decoder.finish(key);
    } else if (!collections::surely_exists<Backend>(collection, at)) [[unlikely]] {
        collections::check_absent_row(backend, collection, at.snapshot, row);
    }
    return row;
}

} // namespace kvilt::inline KVILT_ABI::detail::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/collection.ipp>
#endif
