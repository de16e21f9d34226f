// Map, a named collection of typed key-value pairs within a store.
// docs/formats/maps.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/collections/conversion.hpp>
#include <kvilt/collections/query.hpp>
#include <kvilt/collections/upgrade.hpp>
#include <kvilt/detail/codec/key_argument.hpp>
#include <kvilt/detail/codec/schema_text.hpp>
#include <kvilt/detail/collections/erase_query.hpp>
#include <kvilt/detail/collections/map_rows.hpp>
#include <kvilt/detail/collections/row_changes.hpp>
#include <kvilt/detail/collections/rows.hpp>
#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/detail/core/misuse.hpp>

#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI {

/// A named collection of typed key-value pairs within a store.
///
///     auto links = kvilt::Map<std::string, Link>::open(store, "links").value();
///
/// Each map has its own key space, separate from other collections and from the store's own keys. Writes to a key are
/// atomic. To use a map in a transaction, a snapshot or a batch, call `t.in(links)`, `snapshot.in(links)` or
/// `batch.in(links)`.
///
/// **Keys.** Key arguments are matched by value, not by type: you can pass `7` for a `std::uint64_t` key, or a string
/// literal for a `std::string` field of a tuple. An integer outside the range of the key type matches no key, and as a
/// query bound it sorts before or after all keys. The store's size limits apply, but up to 17 bytes of each key are
/// reserved for a prefix that identifies the map.
///
/// **Lifetime and thread safety.** A Map is a handle: copies are cheap and refer to the same data. It has the same
/// thread safety as its store and remains valid if the store is moved. Once the store is closed or destroyed,
/// operations on the map and its scans fail with Errc::closed.
///
/// **Common read errors.** Reads of a map or table can fail with the errors described in Reads, and also with:
///
/// - Errc::incompatible: a row cannot be read as `Value`, usually because a newer program has changed the schema.
/// - Errc::not_found: another process has dropped the collection.
///
/// **Common write errors.** Writes to a map or table can fail with the errors described in Writes, and also with:
///
/// - Errc::invalid_argument: the key or value is too large, the handle came from at(), or the write bypasses a
///   transaction that this thread is running on the store.
/// - Errc::incompatible: a newer program has migrated the collection, or the write would lose fields or index entries
///   that this program does not know about.
/// - Errc::locked: another process is migrating the collection, or died while doing so and its lease has yet to lapse.
/// - Errc::not_found: another process has dropped the collection.
///
/// If a migration function runs when a row is read (see migration()), its errors are returned as well.
///
/// @tparam Key The key type, which needs a KeyCodec.
/// @tparam Value The value type, which needs a ValueCodec.
/// @tparam S The store type, which open() deduces. The default is the type-erased Database; naming a concrete store
///     type avoids the virtual calls.
template <class Key, class Value, class S = Database>
class Map : detail::collections::NeedsPlainTypes<Key, Value>,
            detail::NeedsKeyCodec<Key>,
            detail::NeedsValueCodec<Value>,
            public detail::collections::Rows<Value, S> {
    using Rows = detail::collections::Rows<Value, S>;
    using Definition = detail::collections::Definition;
    using RowKey = detail::collections::RowKey;
    using BracedKey = detail::codec::BracedKey<Key>;
    using Rows::at_, Rows::backend_, Rows::collection_;

public:
    /// The key type.
    using KeyType = Key;
    /// The parameter type for values: Bytes for string values, which avoids a copy, and otherwise `const Value&`.
    using ValueArgument = std::conditional_t<std::same_as<Value, std::string>, Bytes, const Value&>;
    /// The store's options for puts: `sync`, plus `expires_in` and `expires_at` with TTLs, and `level` and `context` on
    /// a ring.
    using PutOptions = typename detail::collections::StoreTraits<S>::PutOptions;
    /// The store's options for erases. Unlike PutOptions, they never include a TTL.
    using EraseOptions = typename detail::collections::StoreTraits<S>::EraseOptions;
    /// The result of put() and erase(): `Result<WriteSummary>` on a ring, otherwise `Result<void>`.
    using WriteResult = typename detail::collections::StoreTraits<S>::WriteResult;

    // ---- opening

    /// Opens the map called `name` in `store`, creating it if necessary.
    ///
    /// The stored values may have been written with a different version of `Value`. Compatible changes, such as adding
    /// a field or widening an integer, need no code and take constant time. Stored fields that `Value` lacks are
    /// preserved when a row is rewritten. For any other change, pass migrations in `functions`:
    ///
    ///     Links::open(store, "links", kvilt::migration<1>(rename_url));
    ///
    /// If a migration fails, open() returns its error and leaves the map unchanged. To change several collections in
    /// one step, call upgrade() instead. See docs/guides/schema_migrations.md for the full rules. In a remote store, a
    /// migration that is interrupted by a crash, Errc::unavailable or Errc::outcome_unknown keeps its progress, and the
    /// next call continues it.
    ///
    /// @retval Errc::incompatible The name belongs to a table or to a map with a different key type, some rows cannot
    ///     be read as `Value`, or a newer program has migrated the map. Nothing is changed.
    /// @retval Errc::locked A migration is needed but this process has the map open with a different type, or the
    ///     map's definition must change while other processes are upgrading it or keep changing it.
    /// @retval Errc::invalid_argument The call was made inside a transaction on `store`.
    /// @retval Errc::closed The store is closed.
    /// @retval other An error of the underlying store (see Writes): Errc::read_only, Errc::full, Errc::io,
    ///     Errc::corruption, Errc::unavailable, Errc::outcome_unknown.
    template <detail::collections::IsStore Store, class... Functions>
    [[nodiscard]] static Result<Map<Key, Value, Store>> open(Store& store, std::string_view name,
                                                             const Functions&... functions) {
        return open_or_create(store, name, true, functions...);
    }

    /// Opens the map called `name` like open(), but does not create it.
    ///
    /// `Value` may have any subset of the stored fields, which suits tools that work beside the main program.
    ///
    /// @retval Errc::not_found The store has no map with this name.
    /// @retval Errc::incompatible The stored map does not match this type. See open().
    /// @retval Errc::locked The map needs a migration but is in use. See open().
    /// @retval Errc::invalid_argument The call was made inside a transaction on `store`.
    /// @retval Errc::closed The store is closed.
    /// @retval other An error of the underlying store (see Writes): Errc::read_only, Errc::full, Errc::io,
    ///     Errc::corruption, Errc::unavailable, Errc::outcome_unknown.
    template <class Store, class... Functions>
    [[nodiscard]] static Result<Map<Key, Value, Store>> open_existing(Store& store, std::string_view name,
                                                                      const Functions&... functions) {
        return open_or_create(store, name, false, functions...);
    }

    /// Returns a declaration of the map called `name`, for upgrade() to open together with other collections.
    ///
    /// The arguments are the same as for open(), and are copied. The call does not access any store.
    template <class... Functions>
    [[nodiscard]] static Declared<Map, Functions...> declare(std::string_view name, const Functions&... functions) {
        return Declared<Map, Functions...>(name, functions...);
    }

    /// Produces a readable compile-time error when a map is converted to a map with a different store type.
    template <class Other>
    Map(const Map<Key, Value, Other>& other) : Rows(Rows::from_same_store(other)) {} // NOLINT

    // ---- writing

    /// Stores `value` under `key`, replacing any existing value and its TTL.
    ///
    /// On a ring with vector clocks, the write replaces only the values covered by `options.context` and becomes a
    /// sibling of any others. With conflict::Version, overwriting a value requires its current context. See fetch().
    ///
    /// In a transaction, it is safe to ignore the result: if the call fails, transact() commits nothing and returns the
    /// error.
    ///
    /// @retval Errc::invalid_argument The key is outside the range of `Key`, or `options.context` was not read from
    ///     this key.
    /// @retval Errc::conflict On a ring, `options.context` is missing or out of date (conflict::Version), or refers to
    ///     a write that never happened (vector clocks). Fetch the key again.
    /// @retval Errc::siblings On a ring with vector clocks, the key already has the maximum number of siblings.
    /// @retval Errc::clock_ahead On a ring, the write's timestamp is more than `drift_max` ahead of a node's clock.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Map): Errc::invalid_argument, Errc::incompatible, Errc::locked,
    ///     Errc::not_found, Errc::read_only, Errc::full, Errc::io, Errc::corruption, Errc::invalid_option,
    ///     Errc::unavailable, Errc::outcome_unknown.
    template <class K = BracedKey>
    [[nodiscard]] WriteResult put(const K& key, ValueArgument value, const PutOptions& options = {}) {
        return put_row(key, value, options);
    }

    /// Atomically stores `value` under `key` unless the key already exists. A ring needs leaders for this.
    ///
    /// @return true if the value was stored; false if the key already exists.
    /// @retval Errc::invalid_argument The key is outside the range of `Key`.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Map): Errc::invalid_argument, Errc::incompatible, Errc::locked,
    ///     Errc::not_found, Errc::read_only, Errc::full, Errc::io, Errc::corruption, Errc::invalid_option,
    ///     Errc::unavailable, Errc::outcome_unknown.
    template <class K = BracedKey>
    [[nodiscard]] Result<bool> put_if_absent(const K& key, ValueArgument value, const PutOptions& options = {}) {
        KVILT_TRY(this->check_write());
        detail::collections::NeedsOneStore<S>();
        const std::optional<RowKey> row = row_of(key);
        if (!row) return this->abort_on_error(Result<bool>(key_out_of_range()));
        return this->write(RecordKind::put, [&](const Definition& current) {
            return detail::collections::swap_value(*backend_, current, *row, std::nullopt, Bytes(current.encode(value)),
                                                   options);
        });
    }

    /// Atomically reads, modifies and writes back the value of `key`. A ring needs leaders for this.
    ///
    ///     links.update("k3x", [](Link& link) { ++link.hits; });
    ///
    /// If another thread writes the key in the meantime, `change` is called again with the new value, so it should have
    /// no side effects.
    ///
    /// @param key The key to update.
    /// @param change A function that takes a `Value&` and is called only if the key exists, or one that takes a
    ///     `std::optional<Value>&` and can also create or erase the entry. It returns `void`, or a `bool` that says
    ///     whether to write.
    /// @param options The write options. The entry keeps its TTL unless they set a new one.
    /// @return true if the entry was written or erased; false if the key stayed absent or `change` returned false.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Map): Errc::invalid_argument, Errc::incompatible, Errc::locked,
    ///     Errc::not_found, Errc::read_only, Errc::full, Errc::io, Errc::corruption, Errc::invalid_option,
    ///     Errc::unavailable, Errc::outcome_unknown.
    template <class K = BracedKey, class Change>
    [[nodiscard]] Result<bool> update(const K& key, Change&& change, const PutOptions& options = {}) {
        KVILT_TRY(this->check_write());
        return change_row(RecordKind::put, row_of(key), options, [&](std::optional<Value>& value) -> Result<bool> {
            const bool present = value.has_value();
            const bool writes = detail::run_change(change, value);
            KVILT_TRY(backend_.check()); // `change` may have closed the store
            return writes && (present || value);
        });
    }

    /// Reads, modifies and writes back the value of `key` on a ring with `conflict::VectorClock`.
    ///
    ///     carts.update("ann", unite, [](std::optional<Cart>& cart) { (cart ? *cart : cart.emplace()).add("tea"); });
    ///
    /// `merge` turns the key's siblings into one value first. The arguments and the cost are as in Writes::update().
    ///
    /// @return true if the entry was written or erased; false if the key stayed absent or `change` returned false.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Map): Errc::invalid_argument, Errc::incompatible, Errc::locked,
    ///     Errc::not_found, Errc::read_only, Errc::full, Errc::io, Errc::corruption, Errc::invalid_option,
    ///     Errc::unavailable, Errc::outcome_unknown.
    template <class K = BracedKey, class Merge, class Change>
        requires(!std::convertible_to<Change, PutOptions>)
    [[nodiscard]] Result<bool> update(const K& key, Merge&& merge, Change&& change, const PutOptions& options = {}) {
        KVILT_TRY(this->check_write());
        const std::optional<RowKey> row = row_of(key);
        if (!row) return this->honor_sync(options, false);
        return this->update_merged(*row, merge, change, options, [](const Value&) { return Result<void>(); });
    }

    /// Updates the value of `key` like update(), and returns a copy of the new value.
    ///
    ///     const int hits = *counters.update_and_get("home", [](int& n) { ++n; }).value();
    ///
    /// @return The value that this call wrote, or an empty optional if it wrote nothing or erased the entry.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Map): Errc::invalid_argument, Errc::incompatible, Errc::locked,
    ///     Errc::not_found, Errc::read_only, Errc::full, Errc::io, Errc::corruption, Errc::invalid_option,
    ///     Errc::unavailable, Errc::outcome_unknown.
    template <class K = BracedKey, class Change>
    [[nodiscard]] Result<std::optional<Value>> update_and_get(const K& key, Change&& change,
                                                              const PutOptions& options = {}) {
        std::optional<Value> written;
        KVILT_TRY(update(key, detail::copying_result(change, written), options));
        return written;
    }

    /// Removes `key` and its value. Erasing a key that does not exist is not an error.
    ///
    /// In a transaction, it is safe to ignore the result, as with put().
    ///
    /// @retval Errc::conflict On a ring with conflict::Version or vector clocks, `options.context` is missing or does
    ///     not match the stored version. Fetch the key again.
    /// @retval Errc::clock_ahead On a ring, the write's timestamp is more than `drift_max` ahead of a node's clock.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Map): Errc::invalid_argument, Errc::incompatible, Errc::locked,
    ///     Errc::not_found, Errc::read_only, Errc::full, Errc::io, Errc::corruption, Errc::invalid_option,
    ///     Errc::unavailable, Errc::outcome_unknown.
    template <class K = BracedKey>
    [[nodiscard]] WriteResult erase(const K& key, const EraseOptions& options = {}) {
        return erase_row(key, options);
    }

    /// Removes the entries that a query selects: `links.erase(links.query().prefix("k3"))`. A ring needs leaders for
    /// this.
    ///
    /// A query without a limit is erased atomically with a range tombstone. The cost does not depend on the number of
    /// entries, and the space is reclaimed in the background. With a limit, the entries are
    /// erased in batches, and inside a transaction one at a time.
    ///
    /// @retval Errc::invalid_argument The query belongs to a different map, to a snapshot or to a different
    ///     transaction; it has an invalid page token; or it has a limit and the store's shards are unordered.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Map): Errc::invalid_argument, Errc::incompatible, Errc::locked,
    ///     Errc::not_found, Errc::read_only, Errc::full, Errc::io, Errc::corruption, Errc::invalid_option,
    ///     Errc::unavailable, Errc::outcome_unknown.
    template <class Source, class Entry, class Keys, std::size_t named>
    [[nodiscard]] Result<void> erase(const Query<Source, Entry, Keys, named>& entries,
                                     const EraseOptions& options = {}) {
        KVILT_TRY(this->check_write());
        detail::collections::NeedsOneStore<S>();
        KVILT_TRY_ASSIGN(plain, detail::collections::without_level(options));
        KVILT_TRY(
            this->abort_on_error(detail::collections::QueryEraser<S>(*backend_, *collection_).erase(entries, plain)));
        return this->honor_sync(options);
    }

    /// Atomically removes all entries, like erase() with a query that selects everything.
    ///
    /// A ring other than presets::Mirrored instead scans the map and erases each entry with its siblings, by default on
    /// a quorum. That takes linear time and is not atomic: entries written during the call may remain, and after an
    /// error you must call it again. If an absent node may have the only copy of an entry, the call erases nothing and
    /// returns `Errc::unavailable`.
    ///
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Map): Errc::invalid_argument, Errc::incompatible, Errc::locked,
    ///     Errc::not_found, Errc::read_only, Errc::full, Errc::io, Errc::corruption, Errc::invalid_option,
    ///     Errc::unavailable, Errc::outcome_unknown.
    [[nodiscard]] Result<void> clear(const EraseOptions& options = {}) {
        KVILT_TRY(this->check_write());
        if constexpr (detail::collections::Has<S, Capability::replicated> &&
                      !ext::Provides<detail::collections::BackendOf<S>, Capability::range_erase>) {
            return this->clear_ring(options);
        } else {
            KVILT_TRY_ASSIGN(plain, detail::collections::without_level(options));
            return this->write(RecordKind::tombstone, [&](const Definition& current) {
                return detail::collections::erase_rows<S>(*backend_, all_rows(), current.schema_check, plain);
            });
        }
    }

    /// Atomically removes `key` and returns its value. A ring needs leaders for this.
    ///
    /// If several threads take the same key at once, only one of them receives the value.
    ///
    /// @return The removed value, or an empty optional if the key was absent.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Map): Errc::invalid_argument, Errc::incompatible, Errc::locked,
    ///     Errc::not_found, Errc::read_only, Errc::full, Errc::io, Errc::corruption, Errc::invalid_option,
    ///     Errc::unavailable, Errc::outcome_unknown.
    template <class K = BracedKey>
    [[nodiscard]] Result<std::optional<Value>> take(const K& key, const EraseOptions& options = {}) {
        KVILT_TRY(this->check_write());
        return take_row(row_of(key), options);
    }

    /// Removes and returns the entry with the smallest key, so that the map can serve as a queue.
    ///
    /// Each entry is returned to only one caller. A smaller key that another thread inserts during the call may be left
    /// for the next call. On PostgreSQL, a call outside a transaction passes over entries that other calls are taking,
    /// like `SKIP LOCKED`. A ring needs leaders for this.
    ///
    /// @return The removed entry, or an empty optional if the map is empty.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Map): Errc::invalid_argument, Errc::incompatible, Errc::locked,
    ///     Errc::not_found, Errc::read_only, Errc::full, Errc::io, Errc::corruption, Errc::invalid_option,
    ///     Errc::unavailable, Errc::outcome_unknown.
    [[nodiscard]] Result<std::optional<std::pair<Key, Value>>> pop_first(const EraseOptions& options = {}) {
        KVILT_TRY(this->check_write());
        KVILT_TRY_ASSIGN(first, this->abort_on_error(take_first(options)));
        if (!first) KVILT_TRY(this->honor_sync(options));
        return first;
    }

    /// Rewrites rows that were stored with an older schema, so that later programs can omit their lazy migrations.
    ///
    /// The call scans the whole map, and other threads can keep using the map while it runs. Rows with fields that
    /// `Value` lacks are left unchanged. Afterwards, other processes that use an older type must reopen the map before
    /// they can write to it.
    ///
    /// @return The number of rows rewritten.
    /// @retval Errc::locked This process also has the map open with a different type.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Map): Errc::invalid_argument, Errc::incompatible, Errc::locked,
    ///     Errc::not_found, Errc::read_only, Errc::full, Errc::io, Errc::corruption, Errc::invalid_option,
    ///     Errc::unavailable, Errc::outcome_unknown.
    [[nodiscard]] Result<std::uint64_t> migrate() { return this->migrate_rows(); }

    // ---- reading

    /// Returns the value of `key`, or an empty optional if the key is absent. Costs one point lookup.
    ///
    /// @retval Errc::siblings On a ring with vector clocks, the key has several concurrent values. Use fetch().
    /// @retval Errc::closed The store is closed.
    /// @retval other The common read errors (see Map): Errc::incompatible, Errc::not_found, Errc::io, Errc::corruption,
    ///     Errc::unavailable, Errc::history_unavailable.
    template <class K = BracedKey>
    [[nodiscard]] Result<std::optional<Value>> get(const K& key) const {
        if (collection_ == nullptr) [[unlikely]] // otherwise read_value() checks, once the key's codec has run
            KVILT_TRY(this->check());
        return this->read_value(row_of(key));
    }

    /// Looks up every key in the range `keys`: `links.get_many({"k3x", "a7b"})`.
    ///
    /// This is faster than separate calls to get(), because a local store overlaps the lookups and a remote store needs
    /// fewer round trips. The lookups are not atomic as a group; use a snapshot if you need a consistent view.
    ///
    /// @return One element per key, in the same order. The element is empty if the key is absent.
    /// @retval Errc::siblings On a ring with vector clocks, a key has several concurrent values. Use fetch().
    /// @retval Errc::closed The store is closed.
    /// @retval other The common read errors (see Map): Errc::incompatible, Errc::not_found, Errc::io, Errc::corruption,
    ///     Errc::unavailable, Errc::history_unavailable.
    template <class Keys = std::initializer_list<BracedKey>>
    [[nodiscard]] Result<std::vector<std::optional<Value>>> get_many(const Keys& keys) const {
        KVILT_TRY(this->check());
        return this->read_values(keys, [this](const auto& key) { return this->row_of(key); });
    }

    /// Returns all concurrent values (siblings) of `key` on a ring, together with their causal context.
    ///
    /// To replace the siblings, pass the context to the next write: `carts.put("ann", merged, {.context =
    /// fetched.context})`. If the conflict policy has a merge function, the result has at most one value.
    ///
    /// @return A Result that holds a `Fetched<Value>`.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common read errors (see Map): Errc::incompatible, Errc::not_found, Errc::io, Errc::corruption,
    ///     Errc::unavailable, Errc::history_unavailable.
    template <class K = BracedKey>
    [[nodiscard]] auto fetch(const K& key) const {
        return this->fetch_values([&] { return row_of(key); });
    }

    /// Returns true if `key` exists. Costs one point lookup and does not decode the value.
    ///
    /// @retval Errc::closed The store is closed.
    /// @retval other The common read errors (see Reads): Errc::io, Errc::corruption, Errc::unavailable,
    ///     Errc::history_unavailable.
    template <class K = BracedKey>
    [[nodiscard]] Result<bool> contains(const K& key) const {
        KVILT_TRY(this->check());
        return this->has_row(row_of(key));
    }

    /// Returns the remaining time to live (TTL) of `key`.
    ///
    /// @return The time until the entry expires, `forever` if it has no TTL, or an empty optional if the key is absent.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common read errors (see Reads): Errc::io, Errc::corruption, Errc::unavailable,
    ///     Errc::history_unavailable.
    template <class K = BracedKey>
    [[nodiscard]] Result<ext::RemainingTtl> ttl(const K& key) const {
        KVILT_TRY(this->check());
        return this->ttl_of(row_of(key));
    }

    /// Returns a ScanRange over all entries in key order: `for (const auto& [name, link] : links.scan()) ...`
    ///
    /// The scan sees the map as it was at the time of this call, except on a ring, where each page is read separately.
    /// Errors are reported when the range is read; see ScanRange::for_each().
    [[nodiscard]] auto scan() const {
        static_cast<void>(sizeof(this->check()));
        return detail::make_scan_range<Key, Value>(backend_.lifetime(), [this] { return cursor(); });
    }

    /// Returns a Query over the entries whose keys start with the fields in `named`, or over all entries if none are
    /// given.
    ///
    /// For example, `links.query().prefix("k3")` selects by string prefix, and `links.query().limit(50).page()` returns
    /// the first page of all entries. Nothing is read until the query is run.
    template <class... Named>
    [[nodiscard]] auto query(const Named&... named) const {
        static_cast<void>(sizeof(this->check()));
        return detail::collections::make_query<std::pair<Key, Value>, Key>(
            detail::collections::MapSource<S>{backend_, at_, collection_}, this->row_prefix(), named...);
    }

    /// Returns the number of entries, like `query().count()`. At worst, this reads every entry.
    ///
    /// @retval Errc::closed The store is closed.
    /// @retval other The common read errors (see Map): Errc::incompatible, Errc::not_found, Errc::io, Errc::corruption,
    ///     Errc::unavailable, Errc::history_unavailable.
    [[nodiscard]] Result<std::uint64_t> count() const { return query().count(); }

    /// Estimates how many bytes the map takes, without scanning. See Maintenance::approximate_size().
    ///
    /// The result describes the store's current files and memtables, even if this handle reads from a snapshot.
    ///
    /// @retval Errc::invalid_argument The store is a Database that wraps a remote store.
    /// @retval Errc::io An SSTable could not be read.
    /// @retval Errc::corruption An SSTable is damaged.
    /// @retval Errc::closed The store is closed.
    [[nodiscard]] Result<std::uint64_t> approximate_size() const {
        KVILT_TRY(this->check());
        KVILT_TRY(this->check_exists());
        return detail::approximate_size(*backend_, all_rows());
    }

    /// Returns a handle to this map that reads at the given consistency level: `links.at(level::one).get(key)`.
    ///
    /// Available only on a ring. Writes through the returned handle fail with Errc::invalid_argument, because a write
    /// takes its consistency level from its options.
    template <ConsistencyLevel L>
    [[nodiscard]] Map at(level::Tag<L>) const {
        return rebind(this->template at_level<L>());
    }

    /// Decodes the changes that one commit from a change feed made to this map. See `<kvilt/change_feed.hpp>`.
    ///
    /// Calls `visit(const Key&, std::optional<Value>)` for each change; an empty optional means that the entry was
    /// erased. If `visit` accepts a third argument, it also receives the entry's expiry time, like Change::expires_at.
    /// A write that changes only the TTL is a change too. Other events are passed to `visit` as a single argument: an
    /// ErasedRows, a DroppedCollection or a RenamedCollection.
    ///
    /// `visit` can return `void`, or any Result, whose error ends the call and is returned.
    ///
    /// @retval Errc::invalid_argument The commit erased a range, but `visit` does not accept an ErasedRows.
    /// @retval Errc::history_unavailable The commit dropped or renamed the map and `visit` does not accept that event,
    ///     the rename happened before this handle was opened, or a row has an old schema that this program can no
    ///     longer convert. Reopen the map and copy the store again.
    /// @retval Errc::not_found Another collection has replaced the dropped map, or the map was dropped or renamed
    ///     between its open() and the start of the subscription. Reopen the map, and visit the commit again.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common read errors (see Map): Errc::incompatible, Errc::not_found, Errc::io, Errc::corruption,
    ///     Errc::unavailable, Errc::history_unavailable.
    template <class Commit, class Visitor>
    [[nodiscard]] Result<void> visit_changes(const Commit& commit, Visitor visit) const {
        KVILT_TRY(this->check());
        return detail::collections::visit_rows<Key, Value>(commit, {collection_->rows(), 0, collection_.get()}, visit);
    }

    /// @cond
    explicit Map(...) = delete; // kvilt: call open(store, name).value(), or use a std::optional until then
    template <class T>
    Map(const Result<T>&) = delete; // kvilt: open() returns a Result, so add .value()
    KVILT_REFUSE(static auto open(KVILT_ANY_ARGUMENTS),
                 "open() takes a store and the name of the map, as in open(store, \"name\"). If the store is in a "
                 "Result or behind a pointer, pass *store. A transaction or a snapshot uses a collection that is "
                 "already open, through in().")
    KVILT_MISUSE(
        put, "put() needs a map that is not const, and takes a key, a value of the map's value type and then any "
             "options, as in put(key, value, {.expires_in = 10s}). In a transaction, call t.in(map).put(key, value).")
    KVILT_MISUSED_OPTIONS(detail::AnyArgument, detail::AnyArgument)
    KVILT_MISUSE(erase, "erase() needs a map that is not const, and takes one key or a query, as in "
                        "erase(map.query().between(low, high)).")
    KVILT_MISUSE(get, "get() takes one key and returns the value, as in get(key).value(), which is a std::optional. In "
                      "a transaction or a snapshot, call t.in(map).get(key).")
    KVILT_MISUSE(scan,
                 "scan() reads everything and takes no arguments. To select keys, call query().between(low, high) "
                 "or query().prefix(text).")
    KVILT_MISUSE(count, "count() counts everything and takes no arguments. Call contains(key), or count() of a query.")
    KVILT_MISUSE(at, "at() takes a consistency level, such as kvilt::level::one. To look up a key, call get(key).")
    /// @endcond

private:
    template <class, class, class>
    friend class Map;
    friend class BatchWriter<Map>;
    friend struct detail::CollectionAccess;
    template <class, class...>
    friend class Declared;

    using Stored = Value;
    using Entries = detail::collections::NoIndexes;

    Map(std::in_place_t, Rows&& rows) : Rows(std::move(rows)) {}

    template <class Scope>
    static Map<Key, Value, Scope> rebind(detail::collections::Rows<Value, Scope>&& rows) {
        return {std::in_place, std::move(rows)};
    }

    // The return type is deduced, so that the assertions are the first errors that the compiler reports.
    template <class Store>
    static auto check_store_type() {
        static_cast<void>(detail::collections::CanHoldCollections<Store>());
    }

    static Result<detail::collections::Declaration> describe(std::string_view name) {
        detail::collections::Declaration program(name, "map");
        detail::codec::append_key_schema<Key>(program.key);
        detail::codec::add_key_enums<Key>(program.add_key({}));
        detail::codec::Part<Value>::write_schema(program.type);
        return program;
    }

    template <class Store, class... Functions>
    static Result<Map<Key, Value, Store>> open_or_create(Store& store, std::string_view name, bool creates,
                                                         const Functions&... functions) {
        check_store_type<Store>();
        KVILT_TRY_ASSIGN(program, describe(name));
        KVILT_TRY_ASSIGN(opened, detail::collections::open_collection<Value, detail::collections::NoIndexes>(
                                     store, std::move(program), creates, functions...));
        return rebind<Store>({detail::BackendAccess::ref(store), std::move(opened)});
    }

    // Returns the row's key in the store, or nothing if `key` cannot be represented as a Key.
    template <class K>
    std::optional<RowKey> row_of(const K& key) const {
        if constexpr (std::same_as<Key, std::string> && detail::BytesLike<K>) {
            return std::optional<RowKey>(std::in_place, collection_->rows(), Bytes(key));
        } else {
            std::string encoded;
            if (!detail::codec::append_key_as<Key>(encoded, key)) return std::nullopt;
            return std::optional<RowKey>(std::in_place, collection_->rows(), encoded);
        }
    }
    [[KVILT_COLD]] static std::unexpected<Error> key_out_of_range() {
        return detail::collections::key_out_of_range(detail::codec::key_schema_text_of<Key>());
    }

    template <class K>
    WriteResult put_row(const K& key, ValueArgument value, const PutOptions& options) {
        KVILT_TRY(this->check_write());
        const std::optional<RowKey> row = row_of(key);
        if (!row) return this->abort_on_error(WriteResult(key_out_of_range()));
        return this->write(RecordKind::put, [&](const Definition& current) {
            return detail::collections::put_value<S>(*backend_, *collection_, current, *row, value, options);
        });
    }

    template <class K>
    WriteResult erase_row(const K& key, const EraseOptions& options) {
        KVILT_TRY(this->check_write());
        const std::optional<RowKey> row = row_of(key);
        if (!row) {
            KVILT_TRY(this->honor_sync(options));
            return {};
        }
        return this->write(RecordKind::tombstone, [&](const Definition& current) {
            return detail::collections::erase_value(*backend_, current, *row, options);
        });
    }

    // `change` is type-erased, so that all calls of update() share one copy of the retry loop.
    template <class Options>
    Result<bool> change_row(RecordKind kind, const std::optional<RowKey>& row, const Options& options,
                            detail::FunctionRef<Result<bool>(std::optional<Value>&)> change) {
        detail::collections::NeedsOneStore<S>();
        const auto attempt = [&](const Definition& current) {
            return detail::collections::change_value<Value>(*backend_, *collection_, current, *row, options, change);
        };
        return this->honor_sync(options, row ? this->write(kind, attempt) : Result<bool>(false));
    }

    Result<std::optional<Value>> take_row(const std::optional<RowKey>& row, const EraseOptions& options) {
        std::optional<Value> taken;
        KVILT_TRY(change_row(RecordKind::tombstone, row, options, [&](std::optional<Value>& value) {
            taken = std::exchange(value, std::nullopt);
            return taken.has_value();
        }));
        return taken;
    }

    // An entry is decoded before it is erased. If that fails, it stays for take_first() to report.
    Result<std::optional<std::pair<Key, Value>>> take_unclaimed() {
        std::optional<std::pair<Key, Value>> taken;
        const auto decode = [&](const ext::Record& row) {
            auto key = decode_key<Key>(row.key.substr(collection_->rows().size()));
            auto value = detail::collections::decode_row<Value>(*collection_, row.key, row.cell.value);
            if (key.ok() && value.ok()) taken.emplace(std::move(*key), std::move(*value));
            return key.ok() && value.ok();
        };
        KVILT_TRY_ASSIGN(is_taken, this->write(RecordKind::tombstone, [&](const Definition& current) {
            return backend_->take_first(all_rows(), current.schema_check, detail::AcceptRecord(decode));
        }));
        if (!is_taken) taken.reset();
        return taken;
    }

    Result<std::optional<std::pair<Key, Value>>> take_first(const EraseOptions& options) {
        for (;;) {
            if constexpr (detail::TakesFirst<detail::collections::BackendOf<S>>)
                if (detail::collections::is_remote(*backend_) && !detail::collections::in_transaction(*backend_))
                    if (auto taken = take_unclaimed(); !taken.ok() || *taken) return taken;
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
            KVILT_TRY_ASSIGN(value,
                             take_row(std::optional<RowKey>(std::in_place, collection_->rows(), encoded), options));
            if (value) return std::optional(std::pair(std::move(key), std::move(*value)));
        }
    }

    Range all_rows() const { return collection_->all_rows(); }
    auto cursor() const {
        return detail::collections::scan_map<S>(backend_.checked(detail::collections::read_access<S>), at_, collection_,
                                                all_rows());
    }
};

/// @cond
template <class Key, class Value, class S>
class detail::InTransaction<Map<Key, Value, S>> : public Map<Key, Value, S> {
    using Base = kvilt::Map<Key, Value, S>;

public:
    using ReadsLazily = void;

    explicit InTransaction(Base&& map) : Base(std::move(map)) {}

    using Base::erase, Base::put;
    template <class K = codec::BracedKey<Key>>
    Result<void> put(const K& key, typename Base::ValueArgument value, const typename Base::PutOptions& options = {}) {
        return Base::put(key, value, options);
    }
    template <class K = codec::BracedKey<Key>>
    Result<void> erase(const K& key, const typename Base::EraseOptions& options = {}) {
        return Base::erase(key, options);
    }
};
/// @endcond

/// Adds the puts and erases of a Map to a Batch. Obtain one from `batch.in(map)`, and apply the batch to the map's
/// store.
///
/// One batch can atomically update several collections as well as the store's own keys. If a call fails, applying the
/// batch fails with the same error, so it is safe to ignore the individual results. If the map's schema changes before
/// the batch is applied, `apply()` returns Errc::conflict. The batch and the map must outlive the writer.
template <class Key, class Value, class S>
class BatchWriter<Map<Key, Value, S>> {
    using Target = Map<Key, Value, S>;

public:
    /// Creates a writer that adds to `batch` on behalf of `map`.
    BatchWriter(Batch& batch, const Target& map) noexcept : batch_(batch), map_(map) {}

    /// Adds a put to the batch. A TTL in `options` starts at this call, not when the batch is applied.
    ///
    /// @retval Errc::invalid_argument The key is outside the range of `Key`, or `options.sync` is set.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Map) that can occur before the batch is applied: Errc::incompatible,
    ///     Errc::locked, Errc::not_found, Errc::read_only, Errc::full, Errc::io, Errc::corruption, Errc::unavailable.
    template <class K = detail::codec::BracedKey<Key>>
    Result<void> put(const K& key, typename Target::ValueArgument value,
                     const typename Target::PutOptions& options = {}) {
        return map_.add_to_batch(batch_, RecordKind::put,
                                 [&](const detail::collections::Definition& current) -> Result<void> {
                                     const auto row = map_.row_of(key);
                                     if (!row) return Target::key_out_of_range();
                                     return map_.put_in_batch(batch_, *row, current.encode(value), options);
                                 });
    }

    /// Adds an erase to the batch.
    ///
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Map) that can occur before the batch is applied: Errc::incompatible,
    ///     Errc::locked, Errc::not_found, Errc::read_only, Errc::io, Errc::corruption, Errc::unavailable.
    template <class K = detail::codec::BracedKey<Key>>
    Result<void> erase(const K& key) {
        return map_.erase_in_batch(batch_, [&] { return map_.row_of(key); });
    }

    /// @cond
    KVILT_MISUSE(put, "put() takes a key, a value of the map's value type and then any options.")
    /// @endcond

private:
    Batch& batch_;
    const Target& map_;
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
