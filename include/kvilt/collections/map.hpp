// A map: a named collection of key-value pairs in a store, with types of its own.
// docs/formats/maps.md
#pragma once

#include <kvilt/collections/conversion.hpp>
#include <kvilt/collections/query.hpp>
#include <kvilt/detail/codec/key_argument.hpp>
#include <kvilt/detail/codec/shapes.hpp>
#include <kvilt/detail/collections/erase_query.hpp>
#include <kvilt/detail/collections/map_rows.hpp>
#include <kvilt/detail/collections/row_changes.hpp>
#include <kvilt/detail/collections/rows.hpp>
#include <kvilt/detail/core/function_ref.hpp>

#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace kvilt {

/// A named collection of key-value pairs in a store. It does not see the store's own keys, nor they the map.
///
///     auto links = kvilt::Map<std::string, Link>::open(store, "links").value();
///
/// `S` is the type of the store, which open() deduces. A `Map<Key, Value>` belongs to a Database; a
/// `Map<Key, Value, MyStore>` calls that store directly. `t.in(links)`, `snapshot.in(links)` and `batch.in(links)` bind
/// a map to a transaction, a snapshot and a batch.
///
/// Keys: an argument stands for the key with the same value, whatever its type: 7 for `std::uint64_t{7}`, a tuple with
/// a string literal for one with a std::string. No key equals an integer that is out of the range of the key's type; as
/// a bound, such an integer is less or greater than all keys.
///
/// The store's limits apply, but a key is at most 17 bytes shorter. Threads and errors are as in the store. Every
/// change is atomic. Copies of a map are cheap and share all entries. The store may be moved; once it is closed or
/// destroyed, maps and their scans fail with Errc::closed.
template <class Key, class Value, class S = Database>
class Map : NeedsKeyCodec<Key>, NeedsValueCodec<Value>, public collections::Rows<Value, S> {
    using Rows = collections::Rows<Value, S>;
    using Definition = collections::Definition;
    using RowKey = collections::RowKey;
    using BracedKey = typed::BracedKey<Key>;
    using Rows::at_, Rows::backend_, Rows::collection_;

public:
    using KeyType = Key;
    /// Bytes for strings, so that a literal or a string_view is not copied.
    using ValueArgument = std::conditional_t<std::same_as<Value, std::string>, Bytes, const Value&>;
    /// As in the store: `sync`; `expires_in` and `expires_at` with TTLs; `level` and `context` on a ring.
    using PutOptions = typename collections::StoreTraits<S>::PutOptions;
    /// The options of a put, without a TTL.
    using EraseOptions = typename collections::StoreTraits<S>::EraseOptions;
    /// `Result<void>`, or `Result<WriteSummary>` on a ring.
    using WriteResult = typename collections::StoreTraits<S>::WriteResult;

    // ---- opening

    /// Opens the map `name` of the store, or creates it. Never removes anything.
    ///
    /// The stored values may have other types, such as other versions of a struct. Compatible changes, such as a new
    /// field or a wider integer, need no code and take constant time. Fields that `Value` lacks are kept when a row is
    /// written. For any other change, pass migrations: open(store, "links", kvilt::migration<1>(rename_url)).
    /// docs/guides/schema_migrations.md has the rules, also for `functions` without a number, which kvilt 0.6.0
    /// introduced.
    ///
    /// @retval Errc::incompatible The keys have another type; some rows cannot be read as `Value`; or a newer program
    ///         has migrated the map. Nothing has changed.
    /// @retval Errc::locked A migration is due, and this process has the map open with another type.
    /// Also returns the error of a migration, after which nothing has changed.
    template <class Store, class... Functions>
    [[nodiscard]] static Result<Map<Key, Value, Store>> open(Store& store, std::string_view name,
                                                             const Functions&... functions) {
        return open_or_create(store, name, true, functions...);
    }

    /// Like open(), but does not create the map.
    ///
    /// @retval Errc::not_found The store has no map with this name.
    template <class Store, class... Functions>
    [[nodiscard]] static Result<Map<Key, Value, Store>> open_existing(Store& store, std::string_view name,
                                                                      const Functions&... functions) {
        return open_or_create(store, name, false, functions...);
    }

    /// Does not compile: the type of a map names the type of its store.
    template <class Other>
    Map(const Map<Key, Value, Other>& other) : Rows(Rows::from_same_store(other)) {} // NOLINT

    // ---- writing

    /// Writes `value` under `key`. On a ring with vector clocks, it replaces only the values that `options.context`
    /// covers, and becomes a sibling of all others. With conflict::Version, it needs the context of the current value.
    ///
    /// @retval Errc::invalid_argument The key is out of the range of the key's type, or the entry is too large.
    template <class K = BracedKey>
        requires(!collections::is_transaction<S>)
    [[nodiscard]] WriteResult put(const K& key, ValueArgument value, const PutOptions& options = {}) {
        return put_row(key, value, options);
    }
    /// In a transaction the result may be ignored: after any failed write, transact() returns that error.
    template <class K = BracedKey>
        requires collections::is_transaction<S>
    WriteResult put(const K& key, ValueArgument value, const PutOptions& options = {}) {
        return put_row(key, value, options);
    }

    /// Writes `value` if `key` is absent. Returns whether it wrote.
    template <class K = BracedKey>
    [[nodiscard]] Answer<bool> put_if_absent(const K& key, ValueArgument value, const PutOptions& options = {}) {
        KVILT_TRY(this->check_write());
        collections::NeedsOneStore<S>();
        const std::optional<RowKey> row = row_of(key);
        if (!row) return this->abort_on_error(Result<bool>(key_out_of_range()));
        return this->write([&](const Definition& current) {
            return collections::swap_value(*backend_, current, *row, std::nullopt, Bytes(current.encode(value)),
                                           options);
        });
    }

    /// Changes the value of `key` in place: `links.update("k3x", [](Link& link) { ++link.hits; })`.
    ///
    /// `change` must take a non-const reference. If it takes a `std::optional<Value>&`, it is called for an absent key
    /// too, and may create or erase the value. If another thread writes the value meanwhile, `change` runs again on the
    /// new one. The TTL stays as it is, unless `options` sets one.
    ///
    /// @return Whether it wrote: not if the key is absent, nor if `change` returns false.
    template <class K = BracedKey, class Change>
    [[nodiscard]] Answer<bool> update(const K& key, Change&& change, const PutOptions& options = {}) {
        KVILT_TRY(this->check_write());
        return change_row(row_of(key), options, [&](std::optional<Value>& value) -> Result<bool> {
            const bool present = value.has_value();
            const bool writes = collections::run_change(change, value);
            KVILT_TRY(backend_.check()); // `change` may have closed the store
            return writes && (present || value);
        });
    }

    /// Erases `key` and its value. Erasing an absent key succeeds.
    template <class K = BracedKey>
        requires(!collections::is_transaction<S>)
    [[nodiscard]] WriteResult erase(const K& key, const EraseOptions& options = {}) {
        return erase_row(key, options);
    }
    /// In a transaction the result may be ignored, as that of put().
    template <class K = BracedKey>
        requires collections::is_transaction<S>
    WriteResult erase(const K& key, const EraseOptions& options = {}) {
        return erase_row(key, options);
    }

    /// Erases the entries of a query of this map: `links.erase(links.query().prefix("k3"))`.
    ///
    /// Without a limit, they vanish at one moment, the cost does not depend on their number, and their space returns in
    /// the background. With a limit, and in a transaction, they are erased one by one.
    ///
    /// @retval Errc::invalid_argument The query belongs to another map or scope.
    template <class Source, class Entry, class Keys, std::size_t named>
    [[nodiscard]] Result<void> erase(const Query<Source, Entry, Keys, named>& entries,
                                     const EraseOptions& options = {}) {
        KVILT_TRY(this->check_write());
        collections::NeedsOneStore<S>();
        return this->abort_on_error(collections::QueryEraser<S>(*backend_, *collection_).erase(entries, options));
    }

    /// Erases all entries, as erase() does for a query.
    [[nodiscard]] Result<void> clear(const EraseOptions& options = {}) {
        KVILT_TRY(this->check_write());
        collections::NeedsOneStore<S>();
        return this->write([&](const Definition& current) {
            return collections::erase_rows<S>(*backend_, all_rows(), current.fence, options);
        });
    }

    /// Erases `key` and returns its value, or an empty optional. Of several threads that take a key, one gets it.
    template <class K = BracedKey>
    [[nodiscard]] Answer<std::optional<Value>> take(const K& key, const EraseOptions& options = {}) {
        KVILT_TRY(this->check_write());
        return take_row(row_of(key), options);
    }

    /// Takes the entry with the least key, so that a map can be a queue. Returns an empty optional if the map is empty.
    /// If another thread puts a smaller key meanwhile, that key may stay.
    [[nodiscard]] Answer<std::optional<std::pair<Key, Value>>> pop_first(const EraseOptions& options = {}) {
        KVILT_TRY(this->check_write());
        return this->abort_on_error(take_first(options));
    }

    /// Rewrites the rows of older types, so that later programs need no unnumbered function for them.
    ///
    /// Rows with fields that `Value` lacks stay as they are. Scans the whole map; other threads may use it meanwhile.
    /// Other processes that use an older type must open the map again before they can write.
    ///
    /// @return The number of rows written.
    /// @retval Errc::locked This process also has the map open with another type.
    [[nodiscard]] Result<std::uint64_t> migrate() { return this->migrate_rows(); }

    // ---- reading

    /// Returns the value, or an empty optional if the key is absent.
    ///
    /// @retval Errc::siblings On a ring with vector clocks, the key has several concurrent values: call fetch().
    template <class K = BracedKey>
    [[nodiscard]] Answer<std::optional<Value>> get(const K& key) const {
        KVILT_TRY(this->check());
        return this->read_value(row_of(key));
    }

    /// Returns what get() returns for each element of the range `keys`, in order: `links.get_many({"k3x", "a7b"})`. An
    /// engine overlaps the lookups, and a remote store needs fewer requests. For one moment, use a snapshot.
    template <class Keys = std::initializer_list<BracedKey>>
    [[nodiscard]] OwningResult<std::vector<std::optional<Value>>> get_many(const Keys& keys) const {
        KVILT_TRY(this->check());
        return this->read_values(keys, [this](const auto& key) { return this->row_of(key); });
    }

    /// On a ring: returns all concurrent values of `key` (its siblings), and the context for the write that replaces
    /// them: `carts.put("ann", merged, {.context = fetched.context})`. If the conflict policy has a merge function,
    /// there is at most one value.
    template <class K = BracedKey>
    [[nodiscard]] auto fetch(const K& key) const {
        return this->fetch_values([&] { return row_of(key); });
    }

    /// Returns whether the key is present.
    template <class K = BracedKey>
    [[nodiscard]] Answer<bool> contains(const K& key) const {
        KVILT_TRY(this->check());
        return this->has_row(row_of(key));
    }

    /// Returns the remaining TTL: `forever` if the entry has none, an empty optional if the key is absent.
    template <class K = BracedKey>
    [[nodiscard]] Answer<RemainingTtl> ttl(const K& key) const {
        KVILT_TRY(this->check());
        return this->ttl_of(row_of(key));
    }

    /// Returns all entries in key order, as of now: `for (const auto& [name, link] : links.scan()) ...`
    [[nodiscard]] auto scan() const {
        static_cast<void>(sizeof(this->check()));
        return detail::make_scan_range<Key, Value>(backend_.lifetime(), [this] { return cursor(); });
    }

    /// Returns a Query of the entries whose keys have these first members, or of all: `links.query().prefix("k3")`.
    template <class... Named>
    [[nodiscard]] auto query(const Named&... named) const {
        static_cast<void>(sizeof(this->check()));
        return collections::make_query<std::pair<Key, Value>, Key>(
            collections::MapSource<S>{backend_, at_, collection_}, this->row_prefix(), named...);
    }

    /// On a ring: returns this map, whose reads ask as many replicas as the level says: `links.at(level::one).get(k)`.
    /// Writes through it fail with Errc::invalid_argument, because a write takes its level from its options.
    template <ConsistencyLevel L>
    [[nodiscard]] Map at(LevelTag<L>) const {
        return rebind(this->template at_level<L>());
    }

    /// Calls `visit(const Key&, std::optional<Value>)` for each change that a commit of a change feed has made to this
    /// map. Without a value, the entry was erased. See <kvilt/changes.hpp>.
    template <class Commit, class Visitor>
    [[nodiscard]] Result<void> visit_changes(const Commit& commit, Visitor visit) const {
        KVILT_TRY(this->check());
        return collections::visit_rows<Key, Value>(commit, {collection_->rows(), 0, collection_.get()}, visit);
    }

private:
    template <class, class, class>
    friend class Map;
    friend class BatchWriter<Map>;
    friend struct detail::CollectionAccess;

    Map(std::in_place_t, Rows&& rows) : Rows(std::move(rows)) {}

    template <class Scope>
    static Map<Key, Value, Scope> rebind(collections::Rows<Value, Scope>&& rows) {
        return {std::in_place, std::move(rows)};
    }

    template <class Store, class... Functions>
    static Result<Map<Key, Value, Store>> open_or_create(Store& store, std::string_view name, bool creates,
                                                         const Functions&... functions) {
        static_cast<void>(collections::CanHoldCollections<Store>());
        collections::Declaration program(name, "map");
        typed::append_key_shape<Key>(program.key);
        KVILT_TRY_ASSIGN(opened, collections::open_collection<Value, collections::NoIndexes>(store, std::move(program),
                                                                                             creates, functions...));
        return rebind<Store>({detail::BackendAccess::ref(store), std::move(opened)});
    }

    // The key of a row, or nothing if no Key is equal to `key`.
    template <class K>
    std::optional<RowKey> row_of(const K& key) const {
        std::string encoded;
        if (!typed::append_key_as<Key>(encoded, key)) return std::nullopt;
        return std::optional<RowKey>(std::in_place, collection_->rows(), encoded);
    }
    [[gnu::cold]] static std::unexpected<Error> key_out_of_range() {
        return collections::key_out_of_range(typed::key_shape_of<Key>());
    }

    template <class K>
    WriteResult put_row(const K& key, ValueArgument value, const PutOptions& options) {
        KVILT_TRY(this->check_write());
        const std::optional<RowKey> row = row_of(key);
        if (!row) return this->abort_on_error(WriteResult(key_out_of_range()));
        return this->write([&](const Definition& current) {
            return collections::put_value<S>(*backend_, *collection_, current, *row, value, options);
        });
    }

    template <class K>
    WriteResult erase_row(const K& key, const EraseOptions& options) {
        KVILT_TRY(this->check_write());
        const std::optional<RowKey> row = row_of(key);
        if (!row) return {};
        return this->write(
            [&](const Definition& current) { return collections::erase_value(*backend_, current, *row, options); });
    }

    // `change` is type-erased, so that all calls of update() share one copy of the retry loop.
    template <class Options>
    Result<bool> change_row(const std::optional<RowKey>& row, const Options& options,
                            detail::FunctionRef<Result<bool>(std::optional<Value>&)> change) {
        collections::NeedsOneStore<S>();
        if (!row) return false;
        return this->write([&](const Definition& current) {
            return collections::change_value<Value>(*backend_, *collection_, current, *row, options, change);
        });
    }

    Result<std::optional<Value>> take_row(const std::optional<RowKey>& row, const EraseOptions& options) {
        std::optional<Value> taken;
        KVILT_TRY(change_row(row, options, [&](std::optional<Value>& value) {
            taken = std::exchange(value, std::nullopt);
            return taken.has_value();
        }));
        return taken;
    }

    Result<std::optional<std::pair<Key, Value>>> take_first(const EraseOptions& options) {
        for (;;) {
            std::string encoded;
            {
                auto first = cursor();
                if (!first.next()) {
                    KVILT_TRY(first.status());
                    return std::optional<std::pair<Key, Value>>();
                }
                encoded = first.key();
            }
            KVILT_TRY_ASSIGN(key, decode_key<Key>(encoded));
            KVILT_TRY_ASSIGN(value, take_row(RowKey(collection_->rows(), encoded), options));
            if (value) return std::optional(std::pair(std::move(key), std::move(*value)));
        }
    }

    Range all_rows() const { return collection_->all_rows(); }
    auto cursor() const { return collections::scan_map<S>(*backend_, at_, collection_, all_rows()); }
};

/// The result of `batch.in(map)`: adds writes of a map to a batch, which the map's store applies.
///
/// So writes to several collections and to the store's own keys happen together or not at all. If a call fails,
/// applying the batch fails with the same error, so the results may be ignored. If the map's definition changes before
/// that, apply() returns Errc::conflict. The batch and the map must outlive this object.
template <class Key, class Value, class S>
class BatchWriter<Map<Key, Value, S>> {
    using Target = Map<Key, Value, S>;

public:
    BatchWriter(Batch& batch, const Target& map) noexcept : batch_(batch), map_(map) {}

    /// Adds a put. A TTL in `options` counts from this call, not from apply().
    ///
    /// @retval Errc::incompatible Rows may have fields that `Value` lacks, which a batch cannot keep.
    template <class K = typed::BracedKey<Key>>
    Result<void> put(const K& key, typename Target::ValueArgument value,
                     const typename Target::PutOptions& options = {}) {
        return map_.add_to_batch(batch_, Kind::put, [&](const collections::Definition& current) -> Result<void> {
            const auto row = map_.row_of(key);
            if (!row) return Target::key_out_of_range();
            return map_.put_in_batch(batch_, *row, current.encode(value), options);
        });
    }

    /// Adds an erase.
    template <class K = typed::BracedKey<Key>>
    Result<void> erase(const K& key) {
        return map_.erase_in_batch(batch_, [&] { return map_.row_of(key); });
    }

private:
    Batch& batch_;
    const Target& map_;
};

} // namespace kvilt
