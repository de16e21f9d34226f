// An open map or table without its C++ types: its current definition, which every write must verify.
// docs/decisions/0049-schema-changes.md
#pragma once

#include <kvilt/core/batch.hpp>
#include <kvilt/detail/backend/operations.hpp>
#include <kvilt/detail/collections/schema/catalogue.hpp>
#include <kvilt/detail/collections/schema/declaration.hpp>
#include <kvilt/detail/core/fence.hpp>
#include <kvilt/front/scan_range.hpp>

#include <atomic>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace kvilt::typed {
class ShapeTree;
} // namespace kvilt::typed

namespace kvilt::collections {

class SchemaHistory;

// Registers a user of a collection until the last copy is gone.
using CollectionUse = std::shared_ptr<const void>;

// Returns `stored` as it must be before the program may write, except for the program's new indexes.
// Errc::incompatible: the program is older than a migration.
KVILT_DECL Result<CatalogueEntry> declare(const CatalogueEntry& stored, const Declaration& program);

// An index that the program does not declare. The program maintains it all the same.
struct UnknownIndex {
    CatalogueIndex index;
    std::string prefix;
    std::shared_ptr<const typed::ShapeTree> members;
};

// One generation of a catalogue entry, as one program sees it. Immutable once it is shared.
struct Definition {
    detail::Fence fence{};
    CatalogueEntry entry{};
    std::shared_ptr<const SchemaHistory> history{};
    std::vector<UnknownIndex> unknown_indexes{};
    std::optional<Error> refusal{}; // why the program may not write
    std::uint32_t tag = 0;
    bool is_tagged = false;
    bool has_unknown_fields = false;
    std::shared_ptr<CollectionsInUse> in_use{}; // owns fence.newest
    CollectionUse use{};                        // so that batches, which share the fence, count as users

    KVILT_DECL static std::shared_ptr<Definition> of(const Catalogue& catalogue, const StoredEntry& stored,
                                                     std::shared_ptr<const SchemaHistory> schemas, CollectionUse user);

    KVILT_DECL void set_history(std::shared_ptr<const SchemaHistory> schemas);

    KVILT_DECL StoredEntry stored() const;

    // Encodes a value as a row of the program's schema.
    template <class Value>
    auto encode(const Value& value) const {
        if constexpr (typed::has_schema<Value>) {
            std::string row;
            ValueCodec<Value>::append(row, value);
            set_tag(row, tag);
            return row;
        } else {
            return ValueBytes<Value>(value);
        }
    }

    // Returns `row` with the unknown fields of `replaced`.
    KVILT_DECL Result<std::string> merge(Bytes replaced, std::string row) const;

    // Calls merge() if `replaced` has another schema than `row`, which encode() has returned.
    Result<std::string> keep_unknown_fields(std::string&& row, std::optional<Bytes> replaced) const {
        if (replaced && coding::Reader(*replaced).fixed<std::uint32_t>() != tag) [[unlikely]]
            return merge(*replaced, std::move(row));
        return std::move(row);
    }

    // Like encode(), for a row that replaces `replaced`, whose unknown fields it keeps.
    template <class Value>
    Result<std::string> encode_over(const Value& value, std::optional<Bytes> replaced) const {
        if constexpr (typed::has_schema<Value>)
            return keep_unknown_fields(encode(value), replaced);
        else
            return std::string(Bytes(encode(value)));
    }
};

// Shared by all copies of a Map or Table and by their scans. Thread-safe.
class Collection {
public:
    // `history` belongs to the declared entry. `stored` has all indexes of the program.
    KVILT_DECL Collection(Catalogue catalogue, std::shared_ptr<const Declaration> program, const StoredEntry& stored,
                          std::shared_ptr<const SchemaHistory> history, CollectionUse use);

    const Catalogue& catalogue() const noexcept { return catalogue_; }
    const Declaration& program() const noexcept { return *program_; }
    const std::string& rows() const noexcept { return rows_; } // the prefix of all row keys
    KVILT_DECL Range all_rows() const;
    const std::vector<CatalogueIndex>& indexes() const noexcept { return indexes_; } // in the program's order
    const std::vector<std::string>& index_prefixes() const noexcept { return index_prefixes_; } // of their entries
    const Definition& definition() const noexcept { return *current_.load(std::memory_order_acquire); }

    // ---- reading

    // Whether ValueCodec can decode this row as it is.
    bool is_plain(Bytes stored) const noexcept {
        return !tagged_ ||
               (stored.size() >= sizeof(std::uint32_t) && coding::load<std::uint32_t>(stored.data()) == plain_tag_);
    }

    KVILT_DECL bool knows(Bytes stored) const noexcept;

    // Makes sure that definition() knows the schema of a row, which another program may have recorded since.
    KVILT_DECL Result<void> recognize(Bytes stored) const;

    [[gnu::cold]] KVILT_DECL Result<std::string> upgrade(Bytes stored) const;

    // Errc::incompatible: the program's index at this position was dropped or disabled. Call it after a query has taken
    // its snapshot.
    KVILT_DECL Result<void> check_index(std::size_t position) const;

    // Errc::incompatible: the index at this position was not complete when the catalogue had `entry` under the key of
    // the current definition.
    KVILT_DECL Result<void> check_index_in(const std::optional<std::string>& entry, std::size_t position) const;

    // ---- writing

    // Calls attempt(const Definition&), and again whenever it fails because that definition is no longer current.
    template <class Attempt>
    std::invoke_result_t<Attempt&, const Definition&> write(Attempt attempt) const {
        for (;;) {
            const Definition* current = &definition();
            if (current->refusal || !current->fence.holds()) [[unlikely]] {
                KVILT_TRY_ASSIGN(fresh, writable());
                current = fresh;
            }
            auto written = attempt(*current);
            if (written || written.error() != Errc::conflict || current->fence.holds()) [[likely]]
                return written;
        }
    }

    // The definition for a write that is added to a batch, and so cannot read the row that it replaces.
    KVILT_DECL Result<const Definition*> for_batch(Batch& batch, Kind kind) const;

    // Reads the entry again. Errc::not_found: the collection was dropped.
    [[gnu::cold]] KVILT_DECL Result<const Definition*> reload() const;

    [[gnu::cold]] KVILT_DECL Result<const Definition*> writable() const;

private:
    KVILT_DECL Result<void> check_index(const CatalogueEntry& entry, std::size_t position) const;

    // Returns why the program may not write. Leaves the previous history in place if the program cannot read all rows.
    KVILT_DECL Result<void> complete(Definition& next, bool needs_history) const;

    KVILT_DECL const Definition* install(const StoredEntry& stored, std::shared_ptr<const SchemaHistory> history) const;

    Catalogue catalogue_;
    std::shared_ptr<const Declaration> program_;
    std::string rows_;
    std::vector<CatalogueIndex> indexes_{};
    std::vector<std::string> index_prefixes_{};
    bool tagged_;
    bool unrecorded_ = false;                     // open() could not record the program's schema
    std::uint64_t plain_tag_ = ~std::uint64_t{0}; // no tag, if the program's rows have passed a migration
    CollectionUse use_;
    mutable std::atomic<const Definition*> current_{nullptr};
    mutable std::mutex mutex_{};
    mutable std::vector<std::shared_ptr<const Definition>> definitions_{}; // other threads may still use earlier ones
};

// The error of a put whose key does not fit the key type of its map, which `shape` describes.
[[gnu::cold]] KVILT_DECL std::unexpected<Error> key_out_of_range(const std::string& shape);

// Copies `error` to `first` unless that already holds one.
[[gnu::cold]] KVILT_DECL void keep_first_error(std::optional<Error>& first, const Error& error);

// Throws Errc::invalid_argument: a collection was passed to a `scope`, such as "snapshot", of another store.
[[gnu::cold]] KVILT_DECL void throw_other_store(const char* scope);

template <class Value>
Result<Value> decode_row(const Collection& collection, Bytes stored) {
    if (collection.is_plain(stored)) [[likely]]
        return decode_value<Value>(stored);
    KVILT_TRY_ASSIGN(upgraded, collection.upgrade(stored));
    return decode_value<Value>(upgraded);
}

// Returns the value of a row, or an empty optional. As read_value() does for the keys of the store itself.
template <class Value, class Backend>
Answer<std::optional<Value>> read_row(const Backend& backend, Bytes key, const Collection& collection,
                                      ReadAtOf<Backend> at = {}) {
    std::optional<Result<Value>> value;
    std::string stored;
    KVILT_TRY_ASSIGN(present, detail::view_value(backend, key, at, [&](Bytes bytes) {
                         if (collection.is_plain(bytes)) [[likely]]
                             value.emplace(decode_value<Value>(bytes));
                         else
                             stored = bytes; // a function of the user may take long, or call the store
                     }));
    if (!present) return std::optional<Value>();
    if (!value) value.emplace(decode_row<Value>(collection, stored));
    KVILT_TRY(*value);
    return std::optional<Value>(std::move(**value));
}

} // namespace kvilt::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/collection.ipp>
#endif
