// A map: a collection of pairs in a store, with a name and with types of its own.
// docs/formats/maps.md
#pragma once

#include <kvilt/collections/conversion.hpp>
#include <kvilt/detail/codec/key_argument.hpp>
#include <kvilt/detail/codec/shapes.hpp>
#include <kvilt/detail/collections/backend_access.hpp>
#include <kvilt/detail/collections/change_value.hpp>
#include <kvilt/detail/collections/present_cursor.hpp>
#include <kvilt/detail/collections/row_changes.hpp>
#include <kvilt/detail/collections/row_cursor.hpp>

#include <array>
#include <chrono>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

namespace kvilt {

namespace collections {

// The key of a row of a map. Its prefix alone is too long for the buffer within a std::string, and an allocation would
// add a third to the cost of a get.
class RowKey {
public:
    RowKey(Bytes prefix, Bytes key) : size_(prefix.size() + key.size()) {
        if (size_ > short_.size()) {
            long_.append(prefix).append(key);
            return;
        }
        prefix.copy(short_.data(), prefix.size());
        key.copy(short_.data() + prefix.size(), key.size());
    }
    operator Bytes() const noexcept { return size_ > short_.size() ? Bytes(long_) : Bytes(short_.data(), size_); }

private:
    std::size_t size_;
    std::array<char, 64> short_{};
    std::string long_{};
};

} // namespace collections

// A named collection of pairs in a store of type S. It does not see the store's own keys, nor they the map.
//
//     auto links = kvilt::Map<std::string, Link>::open(store, "links").value();
//
// This returns a Map<std::string, Link, S>: the type to write where a map is kept, for example in a class.
// Keys: an argument stands for the key with the same value, whatever its type: 7 for std::uint64_t{7}, a tuple with a
// string literal for one with a std::string. No key is equal to an integer that is out of the range of the key's type;
// as a bound it is less or greater than all keys.
// Limits are those of the store, but a key is at most 17 bytes shorter.
// Lifetime: the store may be moved. Once it is closed or destroyed, maps and their scans fail with Errc::closed.
// Threads and errors: as in the store. Every change is atomic. Copies of a map are cheap and share all pairs.
template <class Key, class Value, class S = void>
class Map : collections::CanHoldMaps<S>, NeedsKeyCodec<Key>, NeedsValueCodec<Value> {
    using Backend = collections::BackendOf<S>;
    using Definition = collections::Definition;
    using RowKey = collections::RowKey;
    using PutOptions = typename S::PutOptions; // WriteOptions, or also .expires_in and .expires_at: <kvilt/expiry.hpp>

public:
    using KeyType = Key;
    // For strings, so that a literal or a string_view is not copied.
    using ValueArgument = std::conditional_t<std::same_as<Value, std::string>, Bytes, const Value&>;

    // ---- writing

    // Errc::invalid_argument: the key is out of the range of the key's type.
    template <class K = Key>
    [[nodiscard]] Result<void> put(const K& key, ValueArgument value, const PutOptions& options = {}) {
        KVILT_TRY(guard_.check(backend_));
        KVILT_TRY_ASSIGN(row, row_to_put(key));
        return write([&](const Definition& current) {
            return collections::put_value<S>(*backend_, *collection_, current, row, value, options);
        });
    }

    // Writes `value` if `key` is absent. Returns whether it wrote.
    template <class K = Key>
    [[nodiscard]] Answer<bool> put_if_absent(const K& key, ValueArgument value, const PutOptions& options = {}) {
        KVILT_TRY(guard_.check(backend_));
        KVILT_TRY_ASSIGN(row, row_to_put(key));
        return write([&](const Definition& current) {
            return collections::swap_value(*backend_, current, row, std::nullopt, Bytes(current.encode(value)),
                                           options);
        });
    }

    // Changes the value of `key` in place: links.update("k3x", [](Link& link) { ++link.hits; }). Returns whether it
    // wrote: not if the key is absent, nor if `change` returns false. If `change` takes a std::optional<Value>&, it is
    // called for an absent key too, and may make or erase the value. If another thread writes the value meanwhile,
    // `change` runs again on the new one. A deadline stays as it is, unless `options` has another.
    template <class K = Key, class Change>
    [[nodiscard]] Answer<bool> update(const K& key, Change&& change, const PutOptions& options = {}) {
        return change_row(row_of(key), options, [&](std::optional<Value>& value) -> Result<bool> {
            const bool present = value.has_value();
            const bool writes = collections::run_change(change, value);
            KVILT_TRY(backend_.check()); // `change` may have closed the store
            return writes && (present || value);
        });
    }

    // Erasing an absent key succeeds.
    template <class K = Key>
    [[nodiscard]] Result<void> erase(const K& key, const WriteOptions& options = {}) {
        KVILT_TRY(guard_.check(backend_));
        const std::optional<RowKey> row = row_of(key);
        if (!row) return {};
        return write(
            [&](const Definition& current) { return collections::erase_value(*backend_, current, *row, options); });
    }

    // Erases the key and returns its value, or an empty optional if it is absent. Of several threads that take the same
    // pair, one gets it.
    template <class K = Key>
    [[nodiscard]] Answer<std::optional<Value>> take(const K& key, const WriteOptions& options = {}) {
        return take_row(row_of(key), options);
    }

    // These erase what the scan of the same name returns, at one moment. The cost does not depend on how many pairs
    // there are, except within a transaction, and their space returns in the background.
    template <class First = Key>
    [[nodiscard]] Result<void> erase_from(const First& first, const WriteOptions& options = {}) {
        return erase_rows({row_bound(first), all_rows().to}, options);
    }
    template <class First = Key, class Last = Key>
    [[nodiscard]] Result<void> erase_range(const First& first, const Last& last, const WriteOptions& options = {}) {
        return erase_rows({row_bound(first), row_bound(last)}, options);
    }
    template <class... Members>
    [[nodiscard]] Result<void> erase_prefix(const Members&... first) {
        return erase_rows(rows_with(first...));
    }
    template <class... Members>
    [[nodiscard]] Result<void> erase_starting_with(const Members&... first) {
        return erase_rows(rows_starting_with(first...));
    }
    // Erases all pairs, in the same way.
    [[nodiscard]] Result<void> clear(const WriteOptions& options = {}) { return erase_rows(all_rows(), options); }

    // Takes the pair with the least key, so that a map can be a queue. Returns an empty optional if the map is empty.
    // If another thread puts a smaller key meanwhile, that one may stay.
    [[nodiscard]] Answer<std::optional<std::pair<Key, Value>>> pop_first(const WriteOptions& options = {}) {
        KVILT_TRY(backend_.check());
        for (;;) {
            std::string row;
            {
                auto first = scan_rows(all_rows());
                if (!first.next()) {
                    KVILT_TRY(first.status());
                    return std::optional<std::pair<Key, Value>>();
                }
                row = collection_->rows() + std::string(first.key());
            }
            KVILT_TRY_ASSIGN(key, decode_key<Key>(Bytes(row).substr(collection_->rows().size())));
            KVILT_TRY_ASSIGN(value, take_row(RowKey(row, {}), options));
            if (value) return std::optional(std::pair(std::move(key), std::move(*value)));
        }
    }

    // These two add a change to a batch, which the store of this map applies: store.apply(batch). So changes of several
    // maps, and of the store's own keys, happen together or not at all. If the map's definition changes before
    // that, apply() returns Errc::conflict. Errc::incompatible: rows may have fields that Value lacks.
    template <class K = Key>
    [[nodiscard]] Result<void> put_in(Batch& batch, const K& key, ValueArgument value) const {
        KVILT_TRY(backend_.check());
        KVILT_TRY_ASSIGN(row, row_to_put(key));
        KVILT_TRY_ASSIGN(current, collection_->for_batch(batch, Kind::put));
        batch.add_row({.key = row, .cell = {.kind = Kind::put, .value = current->encode(value)}}, backend_.get());
        return {};
    }
    template <class K = Key>
    [[nodiscard]] Result<void> put_in(Batch& batch, const K& key, ValueArgument value, const PutOptions& options) const
        requires(S::template has<Capability::expires>)
    {
        KVILT_TRY(backend_.check());
        KVILT_TRY_ASSIGN(row, row_to_put(key));
        KVILT_TRY_ASSIGN(current, collection_->for_batch(batch, Kind::put));
        return detail::add_put(*backend_, batch, row, current->encode(value), options);
    }
    template <class K = Key>
    void erase_in(Batch& batch, const K& key) const {
        if (const std::optional<RowKey> row = row_of(key)) collection_->erase_in(batch, *row, backend_.get());
    }

    /// Rewrites the rows of older types, so that later programs need no unnumbered function for them.
    ///
    /// Rows with fields that `Value` lacks stay as they are. Scans the whole map; other threads may use it meanwhile.
    /// Other processes that use an older type must open the map again before they can write.
    ///
    /// @return The number of rows written.
    /// @retval Errc::locked This process also has the map open with another type.
    [[nodiscard]] Result<std::uint64_t> migrate()
        requires(!collections::InTransaction<Backend>)
    {
        static_assert(S::template has<Capability::ordered_keys>,
                      "kvilt: this store keeps its keys in no order, so it cannot find the rows of one collection. Use "
                      "memtable::Art or remote::Etcd.");
        KVILT_TRY(guard_.check(backend_));
        return collections::RowConverter(*backend_, *collection_).run();
    }

    // ---- reading

    // Returns the value, or an empty optional if the key is absent.
    template <class K = Key>
    [[nodiscard]] Answer<std::optional<Value>> get(const K& key) const {
        KVILT_TRY(backend_.check());
        const std::optional<RowKey> row = row_of(key);
        return row ? collections::read_row<Value>(*backend_, *row, *collection_) : std::optional<Value>();
    }

    template <class K = Key>
    [[nodiscard]] Answer<bool> contains(const K& key) const {
        KVILT_TRY(backend_.check());
        const std::optional<RowKey> row = row_of(key);
        return row ? detail::view_value(*backend_, *row, {}, [](Bytes) {}) : Result<bool>(false);
    }

    // How long the pair will still be there, or `forever`: see <kvilt/expiry.hpp>. Empty if the key is absent.
    template <class K = Key>
    [[nodiscard]] Answer<std::optional<std::chrono::microseconds>> ttl(const K& key) const
        requires(S::template has<Capability::expires>)
    {
        KVILT_TRY(backend_.check());
        const std::optional<RowKey> row = row_of(key);
        return row ? backend_->ttl(*row, {}) : std::optional<std::chrono::microseconds>();
    }

    // Scans return pairs in the order of their keys, as of now. They can be reversed, as those of the store:
    //     for (const auto& [name, link] : links.scan()) ...
    [[nodiscard]] auto scan() const { return pairs(all_rows()); }

    // The keys from `first` on.
    template <class First = Key>
    [[nodiscard]] auto scan_from(const First& first) const {
        return pairs({row_bound(first), all_rows().to});
    }

    // The keys from `first` up to but not including `last`.
    template <class First = Key, class Last = Key>
    [[nodiscard]] auto scan_range(const First& first, const Last& last) const {
        return pairs({row_bound(first), row_bound(last)});
    }

    // The keys whose first members are these. The key must be a tuple, a pair or a struct.
    template <class... Members>
    [[nodiscard]] auto scan_prefix(const Members&... first) const {
        return pairs(rows_with(first...));
    }

    // The same, but the last of these members is a string that may go on: scan_starting_with(Kind::url, "https://").
    // The key may also be a string itself.
    template <class... Members>
    [[nodiscard]] auto scan_starting_with(const Members&... first) const {
        return pairs(rows_starting_with(first...));
    }

    // What a commit has changed in this map: see <kvilt/changes.hpp>. Calls visit(const Key&, std::optional<Value>) for
    // each change; without a value, the pair was erased.
    template <class Commit, class Visitor>
    [[nodiscard]] Result<void> visit_changes(const Commit& commit, Visitor visit) const {
        KVILT_TRY(backend_.check());
        return collections::visit_rows<Key, Value>(commit, {collection_->rows(), 0, collection_.get()}, visit);
    }

    // The same map within a transaction: see <kvilt/transaction.hpp>.
    template <class Transaction>
    [[nodiscard]] Map<Key, Value, Transaction> in(Transaction& transaction) const {
        transaction.check_store(backend_.get()).value();
        return {detail::BackendAccess::ref(transaction), collection_};
    }

private:
    template <class, class, class>
    friend class Map;

    Map(detail::BackendRef<Backend> backend, std::shared_ptr<const collections::Collection> collection)
        : backend_(std::move(backend)), collection_(std::move(collection)) {}

    // The key of a row, or nothing if no Key is equal to `key`.
    template <class K>
    std::optional<RowKey> row_of(const K& key) const {
        std::string encoded;
        if (!typed::append_key_as<Key>(encoded, key)) return std::nullopt;
        return std::optional<RowKey>(std::in_place, collection_->rows(), encoded);
    }
    template <class K>
    Result<RowKey> row_to_put(const K& key) const {
        if (std::optional<RowKey> row = row_of(key)) return std::move(*row);
        return failure(Errc::invalid_argument, "put",
                       "the key is out of the range of the map's keys, whose type is " + typed::key_shape_of<Key>());
    }

    template <class Attempt>
    auto write(Attempt attempt) {
        return collections::write_rows(*backend_, *collection_, attempt);
    }

    template <class Options, class Change>
    Result<bool> change_row(const std::optional<RowKey>& row, const Options& options, Change change) {
        KVILT_TRY(guard_.check(backend_));
        if (!row) return false;
        return write([&](const Definition& current) {
            return collections::change_value<Value>(*backend_, *collection_, current, *row, options, change);
        });
    }
    Answer<std::optional<Value>> take_row(const std::optional<RowKey>& row, const WriteOptions& options) {
        std::optional<Value> taken;
        KVILT_TRY(change_row(row, options, [&](std::optional<Value>& value) {
            taken = std::exchange(value, std::nullopt);
            return taken.has_value();
        }));
        return taken;
    }

    Range all_rows() const { return prefix(collection_->rows()); }

    // The place between the rows with smaller keys and the others.
    template <class K>
    std::string row_bound(const K& key) const {
        std::string bound = collection_->rows();
        return typed::fit_key<Key>(bound, key) == typed::Fit::above_all ? *prefix(bound).to : bound;
    }

    // The rows whose keys begin with what `append` appends; none if it returns false.
    template <class Append>
    Range rows_from(Append append) const {
        std::string first = collection_->rows();
        return append(first) ? prefix(first) : Range{collection_->rows(), collection_->rows()};
    }
    template <class... Members>
    Range rows_with(const Members&... first) const {
        return rows_from([&](std::string& to) { return typed::append_first_members_as<Key>(to, first...); });
    }
    template <class... Members>
    Range rows_starting_with(const Members&... first) const {
        return rows_from([&](std::string& to) { return typed::append_beginning_as<Key>(to, first...); });
    }

    Result<void> erase_rows(const Range& rows, const WriteOptions& options = {}) {
        KVILT_TRY(guard_.check(backend_));
        return write([&](const Definition& current) {
            return collections::erase_rows<S>(*backend_, rows, current.fence, options);
        });
    }

    auto scan_rows(Range rows) const {
        static_assert(collections::ordered<S>,
                      "kvilt: this store keeps its keys in no order, so its maps have no scans. Use memtable::Art or "
                      "remote::Etcd, and for hashed shards partition::ScatterGather.");
        return collections::RowCursor(
            collections::PresentCursor(backend_->cursor(std::move(rows), {}, KeySpace::all), collection_),
            collection_->rows());
    }
    auto pairs(Range rows) const {
        return detail::make_scan_range<Key, Value>(backend_.lifetime(), [&] { return scan_rows(std::move(rows)); });
    }

    detail::BackendRef<Backend> backend_;
    std::shared_ptr<const collections::Collection> collection_;
    collections::WriteGuard<S> guard_{};
};

// Opens maps, and finds out the type of the store.
template <class Key, class Value>
class Map<Key, Value, void> {
public:
    /// Opens the map `name` of the store, or creates it. Never removes anything.
    ///
    /// The stored values may have other types, such as other versions of a struct. Compatible changes, such as a new
    /// field or a wider integer, need no code and take constant time. Fields that `Value` lacks are kept when a row is
    /// written. For any other change, pass migrations: open(store, "links", kvilt::migration<1>(rename_url)).
    /// docs/migrations.md has the rules, also for `functions` without a number, which kvilt 0.6.0 introduced.
    ///
    /// @retval Errc::incompatible The keys have another type; some rows cannot be read as `Value`; or a newer program
    ///         has migrated the map. Nothing has changed.
    /// @retval Errc::locked A migration is due, and this process has the map open with another type.
    /// Also returns the error of a migration, after which nothing has changed.
    template <class S, class... Functions>
    [[nodiscard]] static Result<Map<Key, Value, S>> open(S& store, std::string_view name,
                                                         const Functions&... functions) {
        return open_or_create(store, name, true, functions...);
    }

    /// Like open(), but does not create the map.
    ///
    /// @retval Errc::not_found The store has no map with this name.
    template <class S, class... Functions>
    [[nodiscard]] static Result<Map<Key, Value, S>> open_existing(S& store, std::string_view name,
                                                                  const Functions&... functions) {
        return open_or_create(store, name, false, functions...);
    }

private:
    template <class S, class... Functions>
    static Result<Map<Key, Value, S>> open_or_create(S& store, std::string_view name, bool creates,
                                                     const Functions&... functions) {
        static_cast<void>(collections::CanHoldMaps<S>());
        collections::Declaration program{.name = std::string(name), .kind = "map", .key = typed::key_shape_of<Key>()};
        KVILT_TRY_ASSIGN(opened, collections::open_collection<Value, collections::NoIndexes>(store, std::move(program),
                                                                                             creates, functions...));
        return Map<Key, Value, S>(detail::BackendAccess::ref(store), std::move(opened));
    }
};

} // namespace kvilt
