// The typed read operations shared by stores, snapshots, transactions and clients. Does not include the engine.
// docs/design/backend.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/codec.hpp>
#include <kvilt/core/consistency_level.hpp>
#include <kvilt/detail/backend/operations.hpp>
#include <kvilt/detail/core/misuse.hpp>
#include <kvilt/detail/front/backend_access.hpp>
#include <kvilt/front/cursor.hpp>
#include <kvilt/front/scan_range.hpp>

#include <concepts>
#include <initializer_list>
#include <optional>
#include <span>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI {

// Defined in the other headers of this folder.
template <class Backend>
class Snapshot;
template <class Derived>
class Writes;
template <class Derived>
class Maintenance;

namespace detail {

template <class Backend>
class SnapshotGuard;

// The type of the last argument of a read, when the caller omits that argument or passes a braced list. For a store
// without replication, the type is an empty struct.
template <class S>
using ReadOptionsOf =
    std::conditional_t<Provides<BackendIn<S>, ext::Trait::consistency_levels>, ReadOptions, NoOptions>;

template <class T>
concept ReadLevel = std::same_as<T, NoOptions> || std::same_as<T, ReadOptions> || std::same_as<T, level::Tag<T::value>>;

template <class B, ReadLevel Level>
constexpr ConsistencyLevel level_of([[maybe_unused]] Level level) noexcept {
    constexpr bool has_levels = Provides<B, ext::Trait::consistency_levels>;
    static_assert(has_levels || std::same_as<Level, NoOptions>,
                  "kvilt: only reads from replicas have a consistency level. Omit the level.");
    if constexpr (!has_levels || std::same_as<Level, NoOptions>) {
        return ConsistencyLevel::standard;
    } else if constexpr (std::same_as<Level, ReadOptions>) {
        return level.level;
    } else {
        static_assert(B::offers(Level::value), "kvilt: this store does not offer this consistency level. See "
                                               "docs/reference/consistency.md for the supported levels.");
        return Level::value;
    }
}

// Returns the value of `key` as a Value, or an empty optional.
template <class Value, class B>
Result<std::optional<Value>> read_value(const B& backend, Bytes key, ReadAtOf<B> at = {}) {
    std::optional<Value> value;
    std::optional<Error> error;
    KVILT_TRY(detail::view_value(backend, key, at, [&](Bytes bytes) {
        if (auto decoded = decode_value<Value>(bytes); decoded.ok())
            value.emplace(std::move(*decoded));
        else
            error = std::move(decoded).error();
    }));
    if (error) return std::unexpected(std::move(*error));
    return value;
}

// A string cannot fail to decode, so it is built in place in the result.
template <class Value, class B>
    requires std::same_as<Value, std::string>
Result<std::optional<Value>> read_value(const B& backend, Bytes key, ReadAtOf<B> at = {}) {
    Result<std::optional<Value>> answer(std::optional<Value>{});
    Result<bool> found = detail::view_value(backend, key, at, [&](Bytes bytes) { answer->emplace(bytes); });
    if (!found.ok()) answer = take_error(found.error());
    return answer;
}

// Returns the capabilities of `FrontEnd`: those of its backend for which it has the calls. The calls themselves test
// this set, and not the backend's, so a call cannot compile unless it is claimed. tests/conformance/calls.def lists
// them.
template <class FrontEnd>
consteval Capabilities claims_of() {
    using enum Capability;
    using B = BackendIn<FrontEnd>;
    constexpr bool writes = std::is_base_of_v<Writes<FrontEnd>, FrontEnd>;
    constexpr bool maintains = std::is_base_of_v<Maintenance<FrontEnd>, FrontEnd>;
    constexpr bool fetches = requires(const FrontEnd& front_end, KeyView key) { front_end.fetch(key); };
    return B::provides.without_traits() -
           Capabilities{conditional_writes, batches, range_erase, syncs, transactions}.when(!writes) -
           Capabilities{sstables, checkpoints}.when(!maintains) - Capabilities{replicated}.when(!fetches) -
           Capabilities{threads_many}.when(Provides<B, Trait::in_transaction>) -
           Capabilities{sharded}.when(Provides<B, Trait::emulated_shards>);
}

} // namespace detail

/// The key-value read operations that Store, Database, Snapshot, Transaction and the other front ends inherit.
///
/// These operations address the store's own key space, which is separate from its maps and tables. They keep no
/// references to their arguments and have the thread safety of `Derived`. Calling an operation that the store's
/// policies do not support is a compile-time error; docs/design/backend.md lists the requirements of each.
///
/// On a ring, each operation accepts a consistency level as its last argument: either a tag such as `level::quorum`,
/// which is checked at compile time, or `{.level = ...}`, which is checked at run time. A read fails rather than fall
/// back to a weaker level.
///
/// **Common read errors.** A missing key is not an error. Any read can fail with the following codes:
///
/// - Errc::closed: the store was closed or destroyed, or this object was moved from.
/// - Errc::io: an SSTable could not be read, or a server rejected the request.
/// - Errc::corruption: stored data failed its checksum or could not be decoded.
/// - Errc::unavailable: too few replicas, or no server, could be reached.
/// - Errc::history_unavailable: on etcd, the revision of a snapshot or scan has been compacted away.
///
/// @tparam Derived The front end. It exposes `backend_` and `check_usable()` to `detail::BackendAccess`, and may define
///     its own read_point().
template <class Derived>
class Reads {
public:
    /// The operations and guarantees of this type. It contains a capability that names a call if and only if the call
    /// compiles, and never contains an ext::Trait.
    static constexpr Capabilities provides = detail::claims_of<Derived>();
    /// True if `provides` contains the capability, as in `MyStore::has<Capability::snapshots>`.
    template <Capability one>
    static constexpr bool has = provides.has(one);

    /// Returns the value of `key`, or an empty optional if the key is absent. Costs one point lookup.
    ///
    /// @tparam Value The type that the value was stored as. The default, `std::string`, returns the raw bytes of any
    ///     value.
    /// @retval Errc::incompatible The value was stored as a different type.
    /// @retval Errc::siblings On a ring with vector clocks, the key has several concurrent values. Use Store::fetch().
    /// @retval Errc::invalid_argument The key is reserved for maps and tables, or the consistency level is unsupported.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common read errors (see Reads): Errc::io, Errc::corruption, Errc::unavailable,
    ///     Errc::history_unavailable.
    template <class Value = std::string, class Self = Derived, detail::ReadLevel Level = detail::ReadOptionsOf<Self>>
    [[nodiscard]] Result<std::optional<Value>> get(KeyView key, Level level = {}) const {
        static_cast<void>(detail::NeedsOwnBytes<Value>());
        KVILT_TRY(check_readable(key));
        return detail::read_value<Value>(backend(), key, read_at(level));
    }

    /// Returns true if `key` exists. Costs one point lookup and does not copy the value.
    ///
    /// @retval Errc::invalid_argument The key is reserved for maps and tables, or the consistency level is unsupported.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common read errors (see Reads): Errc::io, Errc::corruption, Errc::unavailable,
    ///     Errc::history_unavailable.
    template <class Self = Derived, detail::ReadLevel Level = detail::ReadOptionsOf<Self>>
    [[nodiscard]] Result<bool> contains(KeyView key, Level level = {}) const {
        KVILT_TRY(check_readable(key));
        const Result<bool> found = detail::view_value(backend(), key, read_at(level), [](Bytes) {});
        if (!found.ok() && found.error() == Errc::siblings) return true;
        return found;
    }

    /// Reads the value of `key` without copying it, by passing its bytes to `use(Bytes)`.
    ///
    /// The bytes are valid only until `use` returns. The callback may write to the store, but must not close or destroy
    /// it.
    ///
    /// @return true if the key exists and `use` was called; false otherwise.
    /// @retval Errc::siblings On a ring with vector clocks, the key has several concurrent values. Use Store::fetch().
    /// @retval Errc::invalid_argument The key is reserved for maps and tables, or the consistency level is unsupported.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common read errors (see Reads): Errc::io, Errc::corruption, Errc::unavailable,
    ///     Errc::history_unavailable.
    template <class Use, class Self = Derived, detail::ReadLevel Level = detail::ReadOptionsOf<Self>>
    [[nodiscard, KVILT_ALWAYS_INLINE]] Result<bool> view(KeyView key, Use&& use, Level level = {}) const {
        detail::refuse_lost_result<decltype(use(Bytes()))>();
        KVILT_TRY(check_readable(key));
        auto at = read_at(level);
        [[maybe_unused]] const auto guard = guard_callback(at);
        return detail::view_value(backend(), key, at, use);
    }

    /// Looks up several keys at once, overlapping the lookups where the backend supports it.
    ///
    /// `keys` can be a braced list, or a vector, array or span of strings. The lookups are not atomic as a group; use a
    /// snapshot if you need a consistent view.
    ///
    /// @return One element per key, in the same order. The element is empty if the key is absent.
    /// @retval Errc::incompatible A value was stored as a type other than `Value`.
    /// @retval Errc::siblings On a ring with vector clocks, a key has several concurrent values. Use Store::fetch().
    /// @retval Errc::invalid_argument A key is reserved for maps and tables, or the consistency level is unsupported.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common read errors (see Reads): Errc::io, Errc::corruption, Errc::unavailable,
    ///     Errc::history_unavailable.
    template <class Value = std::string, class Keys = std::initializer_list<KeyView>, class Self = Derived,
              detail::ReadLevel Level = detail::ReadOptionsOf<Self>>
    [[nodiscard]] Result<std::vector<std::optional<Value>>> get_many(const Keys& keys, Level level = {}) const {
        static_cast<void>(detail::NeedsOwnBytes<Value>());
        std::vector<std::optional<Value>> values(std::size(keys));
        std::optional<Error> error;
        const auto decode = [&](std::size_t n, Bytes bytes) {
            auto decoded = decode_value<Value>(bytes);
            if (decoded.ok())
                values[n].emplace(std::move(*decoded));
            else if (!error)
                error = std::move(decoded).error();
        };
        KVILT_TRY(view_many(keys, decode, level));
        if (error) return std::unexpected(std::move(*error));
        return values;
    }

    /// Looks up several keys like get_many(), but without copying the values.
    ///
    /// Calls `use(n, Bytes)` in order for each `keys[n]` that exists. The callback has the same restrictions as in
    /// view().
    ///
    /// @retval Errc::siblings On a ring with vector clocks, a key has several concurrent values. Use Store::fetch().
    /// @retval Errc::invalid_argument A key is reserved for maps and tables, or the consistency level is unsupported.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common read errors (see Reads): Errc::io, Errc::corruption, Errc::unavailable,
    ///     Errc::history_unavailable.
    template <class Keys = std::initializer_list<KeyView>, class Use, class Self = Derived,
              detail::ReadLevel Level = detail::ReadOptionsOf<Self>>
    [[nodiscard]] Result<void> view_many(const Keys& keys, Use&& use, Level level = {}) const {
        detail::refuse_lost_result<decltype(use(std::size_t(), Bytes()))>();
        KVILT_TRY(detail::BackendAccess::check(self(), detail::Access::read));
        const std::span given(keys); // contiguous only: a range that generates strings would leave dangling views
        std::vector<Bytes> converted;
        std::span<const Bytes> wanted;
        if constexpr (std::same_as<typename decltype(given)::value_type, Bytes>) {
            wanted = given;
        } else {
            converted.reserve(given.size());
            for (const KeyView key : given) converted.push_back(key);
            wanted = converted;
        }
        for (const Bytes key : wanted) KVILT_TRY(detail::check_no_row_key(key));
        auto at = read_at(level);
        [[maybe_unused]] const auto guard = guard_callback(at);
        return detail::read_many(backend(), wanted, at,
                                 [&](std::size_t n, const ext::Record& record) { use(n, record.cell.value); });
    }

    /// Returns the remaining time to live (TTL) of `key`. Costs one point lookup.
    ///
    /// @return The time until the value expires, `forever` if it has no TTL, or an empty optional if the key is absent
    ///     or has expired. If the key has siblings, this is the longest of their TTLs.
    /// @retval Errc::invalid_argument The key is reserved for maps and tables, or the consistency level is unsupported.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common read errors (see Reads): Errc::io, Errc::corruption, Errc::unavailable,
    ///     Errc::history_unavailable.
    template <class Self = Derived, detail::ReadLevel Level = detail::ReadOptionsOf<Self>>
    [[nodiscard]] Result<ext::RemainingTtl> ttl(KeyView key, Level level = {}) const {
        constexpr bool expires = ext::Provides<Self, Capability::expires>;
        static_assert(expires, "kvilt: this store does not support TTLs. Add "
                               "conflict::Expiring. A ring needs conflict::LastWriteWins, "
                               "conflict::VectorClock or replication::LeaderFollower.");
        KVILT_TRY(check_readable(key));
        if constexpr (expires) return backend().ttl(key, read_at(level));
    }

    /// Returns a ScanRange over the entries in `range`, in key order. By default it covers the whole store.
    ///
    ///     for (auto [key, value] : store.scan(prefix("user/"))) ...
    ///
    /// The scan sees a consistent snapshot taken at the time of this call, except on a ring other than
    /// presets::Mirrored, where each page of results is read separately. Call `reverse()` on the result to iterate
    /// backwards.
    ///
    /// @tparam Key The type to decode keys as, if they were encoded with kvilt::key(). The default, Bytes, does not
    ///     copy.
    /// @tparam Value The type to decode values as. The default, Bytes, does not copy.
    /// @throws Exception If this call or a later step of the iteration fails. The codes are the same as for the
    ///     overload that takes a visitor.
    template <class Key = Bytes, class Value = Bytes, class Self = Derived,
              detail::ReadLevel Level = detail::ReadOptionsOf<Self>>
    [[nodiscard]] auto scan(Range range = all(), Level level = {}) const {
        constexpr bool ordered = ext::Provides<Self, Capability::scans>;
        static_assert(ordered, "kvilt: scan() needs ordered keys. Use memtable::Art (with partition::ScatterGather if "
                               "the shards are hashed) or remote::Etcd.");
        detail::BackendAccess::check(self(), detail::Access::read).value();
        if constexpr (ordered) return open_scan<Key, Value>(std::move(range), level);
    }

    /// Calls `visit(key, value)` for each entry in `range`, in key order, and returns errors instead of throwing them.
    ///
    /// The visitor can return Visit::stop to end the scan early, or return `void` to visit every entry.
    ///
    /// @retval Errc::incompatible A key or value was stored as a type other than `Key` or `Value`.
    /// @retval Errc::siblings On a ring with vector clocks, a key has several concurrent values. Use
    ///     Store::fetch_each().
    /// @retval Errc::invalid_argument The consistency level is unsupported.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common read errors (see Reads): Errc::io, Errc::corruption, Errc::unavailable,
    ///     Errc::history_unavailable.
    template <class Key = Bytes, class Value = Bytes, class Visitor, class Self = Derived,
              detail::ReadLevel Level = detail::ReadOptionsOf<Self>>
        requires(!detail::ReadLevel<std::remove_cvref_t<Visitor>>)
    [[nodiscard]] Result<void> scan(Range range, Visitor&& visit, Level level = {}) const {
        KVILT_TRY(detail::BackendAccess::check(self(), detail::Access::read));
        if constexpr (!std::is_void_v<decltype(scan<Key, Value>(Range(), level))>) { // avoids a second diagnostic
            auto cursor = open_scan<Key, Value>(std::move(range), level).release();
            return detail::visit_entries<Key, Value>(cursor, detail::Direction::forward, visit);
        }
    }

    /// Returns a Cursor over the entries in `range`, which can seek and step in both directions.
    ///
    /// The cursor sees the same entries as a scan() started now. It reads nothing until its first move.
    ///
    /// @tparam Key The type to decode keys as, if they were encoded with kvilt::key(). The default, Bytes, does not
    ///     copy.
    /// @tparam Value The type to decode values as. The default, Bytes, does not copy.
    /// @throws Exception With Errc::closed if the store is closed.
    template <class Key = Bytes, class Value = Bytes, class Self = Derived,
              detail::ReadLevel Level = detail::ReadOptionsOf<Self>>
    [[nodiscard]] auto cursor(Range range = all(), Level level = {}) const {
        constexpr bool ordered = ext::Provides<Self, Capability::scans>;
        static_assert(ordered, "kvilt: cursor() needs ordered keys. Use memtable::Art (with partition::ScatterGather "
                               "if the shards are hashed) or remote::Etcd.");
        if constexpr (ordered) {
            auto source = scan(std::move(range), level).release();
            return Cursor<decltype(source), Key, Value>(std::move(source));
        }
    }

    /// Returns a Snapshot, a consistent read-only view of the current state.
    ///
    /// @throws Exception With Errc::closed if the store is closed.
    [[nodiscard]] auto snapshot() const {
        using B = detail::BackendIn<Derived>;
        static_assert(
            ext::Provides<Derived, Capability::snapshots>,
            "kvilt: this store has no snapshots, because its keys have no common commit order or it keeps no old "
            "versions. Keep related data in a single value, or use a store such as Database or presets::Mirrored.");
        detail::BackendAccess::check(self(), detail::Access::read).value();
        if constexpr (ext::Provides<Derived, Capability::snapshots>)
            return Snapshot<B>(detail::BackendAccess::ref(self()));
    }

    /// @cond
    KVILT_MISUSE(get, "get() takes a key and returns the value, as in get<int>(key).value(), which is a std::optional. "
                      "To read from a snapshot, call its own get().")
    KVILT_MISUSE(scan, "scan() takes a range of keys, such as kvilt::prefix(text) or kvilt::range(first, end), and "
                       "optionally a visitor.")
    void begin() const = delete; // kvilt: loop over scan(), or call kvilt::begin_transaction(store)
    void end() const = delete;
    /// @endcond

protected:
    /// Returns the snapshot to read from. This default returns null, which selects the latest state.
    static constexpr std::nullptr_t read_point() noexcept { return nullptr; }

private:
    [[KVILT_ALWAYS_INLINE]] const Derived& self() const noexcept { return static_cast<const Derived&>(*this); }
    [[KVILT_ALWAYS_INLINE]] const auto& backend() const { return detail::BackendAccess::backend(self()); }

    [[KVILT_ALWAYS_INLINE]] Result<void> check_readable(Bytes key) const {
        KVILT_TRY(detail::BackendAccess::check(self(), detail::Access::read));
        return detail::check_no_row_key(key);
    }

    template <class Level>
    [[KVILT_ALWAYS_INLINE]] auto read_at(Level level) const {
        using B = detail::BackendIn<Derived>;
        return ext::ReadAtOf<B>{self().read_point(), detail::level_of<B>(level)};
    }

    template <class Key, class Value, class Level>
    auto open_scan(Range&& range, Level level) const {
        return detail::make_scan_range<Key, Value>(detail::BackendAccess::lifetime(self()), [&] {
            return backend().cursor(std::move(range), read_at(level), ext::KeySpace::user);
        });
    }

    // Returns a guard that keeps the bytes passed to a callback valid, no matter what the callback does. A local engine
    // needs no guard, because the read already holds an epoch pin. The pin keeps the record alive and tells close()
    // that a read is in progress.
    template <class At>
    [[KVILT_ALWAYS_INLINE]] auto guard_callback([[maybe_unused]] At& at) const {
        using B = detail::BackendIn<Derived>;
        if constexpr (ext::Provides<B, ext::Trait::in_transaction>) {
            // If the callback overwrites the key, the transaction frees the old value immediately unless a snapshot can
            // see it. This guard takes a snapshot to keep the value alive, and stops the callback from ending the
            // transaction or closing its store.
            struct PinnedWrites {
                PinnedWrites(const B& transaction, At& read)
                    : guard(transaction), reads_transaction(&transaction), reads_store(transaction.store()) {
                    if (read.snapshot == nullptr) read = guard.at();
                }
                detail::SnapshotGuard<B> guard;
                detail::RunningCallback reads_transaction;
                detail::RunningCallback reads_store;
            };
            return PinnedWrites(backend(), at);
        } else if constexpr (ext::Provides<B, ext::Trait::remote> || ext::Provides<B, ext::Trait::type_erased>) {
            return detail::RunningCallback(detail::identity_of(backend()));
        } else {
            return NoOptions();
        }
    }
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
