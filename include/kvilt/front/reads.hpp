// The typed reads that stores, snapshots, transactions and clients share. Includes no engine.
// docs/design/backend.md
#pragma once

#include <kvilt/core/codec.hpp>
#include <kvilt/core/consistency_level.hpp>
#include <kvilt/detail/backend/operations.hpp>
#include <kvilt/detail/front/backend_access.hpp>
#include <kvilt/front/scan_range.hpp>

#include <concepts>
#include <initializer_list>
#include <optional>
#include <span>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace kvilt {

// Defined in <kvilt/front/snapshot.hpp>, which depends on this header.
template <class Backend>
class Snapshot;
template <class Backend>
class SnapshotGuard;

namespace detail {

// The type of a read's last argument if it is omitted or a braced list. Without replicas it is empty, and so free.
template <class S>
using ReadOptionsOf =
    std::conditional_t<Provides<BackendIn<S>, Capability::consistency_levels>, ReadOptions, NoOptions>;

template <class T>
concept ReadLevel = std::same_as<T, NoOptions> || std::same_as<T, ReadOptions> || std::same_as<T, LevelTag<T::value>>;

template <class B, ReadLevel Level>
constexpr ConsistencyLevel level_of([[maybe_unused]] Level level) noexcept {
    constexpr bool has_levels = Provides<B, Capability::consistency_levels>;
    static_assert(has_levels || std::same_as<Level, NoOptions>,
                  "kvilt: reads have no consistency levels here, because they ask no replicas: omit the level.");
    if constexpr (!has_levels || std::same_as<Level, NoOptions>) {
        return ConsistencyLevel::standard;
    } else if constexpr (std::same_as<Level, ReadOptions>) {
        return level.level;
    } else {
        static_assert(B::offers(Level::value), "kvilt: this store does not offer this consistency level: "
                                               "docs/reference/consistency.md lists the levels of each.");
        return Level::value;
    }
}

// Returns the value of `key` as a Value, or an empty optional.
template <class Value, class B>
Answer<std::optional<Value>> read_value(const B& backend, Bytes key, ReadAtOf<B> at = {}) {
    std::optional<Value> value;
    std::optional<Error> error;
    KVILT_TRY(view_value(backend, key, at, [&](Bytes bytes) {
        if (auto decoded = decode_value<Value>(bytes))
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
Answer<std::optional<Value>> read_value(const B& backend, Bytes key, ReadAtOf<B> at = {}) {
    Answer<std::optional<Value>> answer(std::optional<Value>{});
    Result<bool> found = view_value(backend, key, at, [&](Bytes bytes) { answer->emplace(bytes); });
    if (!found) answer = take_error(found.error());
    return answer;
}

} // namespace detail

/// The reads of a store's own keys. Store, Snapshot, Transaction and all other front ends inherit them from here.
///
/// A call that the backend cannot support does not compile, and the diagnostic says why; docs/design/backend.md has the
/// table. Calls keep no references to their arguments, and are as thread-safe as `Derived` says.
///
/// With replicas, each call takes a consistency level as its last argument: a tag such as `level::quorum`, which the
/// compiler checks, or `{.level = ...}`. A read never answers at a weaker level than it was asked for.
///
/// `Derived` supplies `backend_` and `check_usable()` to detail::BackendAccess, and may hide read_point().
///
/// @retval Errc::closed The store was closed or destroyed, or this object was moved from.
/// @retval Errc::invalid_argument The key belongs to a map or table, or the store does not offer the level.
/// @retval Errc::unavailable Too few replicas or no server could be reached.
template <class Derived>
class Reads {
public:
    /// Returns the value of `key`, or an empty optional if the key is absent. Costs one point lookup.
    ///
    /// As a std::string, any value is returned as its stored bytes.
    ///
    /// @retval Errc::incompatible The value was put as another type.
    /// @retval Errc::siblings A ring with vector clocks has several concurrent values: call fetch().
    template <class Value = std::string, class Self = Derived, detail::ReadLevel Level = detail::ReadOptionsOf<Self>>
    [[nodiscard]] Answer<std::optional<Value>> get(KeyView key, Level level = {}) const {
        KVILT_TRY(check_readable(key));
        return detail::read_value<Value>(backend(), key, read_at(level));
    }

    /// Returns whether `key` is present. Costs one point lookup, and copies nothing.
    template <class Self = Derived, detail::ReadLevel Level = detail::ReadOptionsOf<Self>>
    [[nodiscard]] Answer<bool> contains(KeyView key, Level level = {}) const {
        KVILT_TRY(check_readable(key));
        const Result<bool> found = detail::view_value(backend(), key, read_at(level), [](Bytes) {});
        if (!found && found.error() == Errc::siblings) return true;
        return found;
    }

    /// Calls use(Bytes) with the value of `key` in place, and returns whether the key is present.
    ///
    /// The bytes are valid until `use` returns, which may write to the store, but must not close or destroy it.
    template <class Use, class Self = Derived, detail::ReadLevel Level = detail::ReadOptionsOf<Self>>
    [[nodiscard, gnu::always_inline]] Answer<bool> view(KeyView key, Use&& use, Level level = {}) const {
        KVILT_TRY(check_readable(key));
        auto at = read_at(level);
        [[maybe_unused]] const auto guard = guard_callback(at);
        return detail::view_value(backend(), key, at, use);
    }

    /// Returns what get() returns for each key, in order, but overlaps the lookups where the backend can.
    ///
    /// `keys` is a braced list, or a vector, array or span of strings. To read them as of one moment, use a snapshot.
    template <class Value = std::string, class Keys = std::initializer_list<KeyView>, class Self = Derived,
              detail::ReadLevel Level = detail::ReadOptionsOf<Self>>
    [[nodiscard]] OwningResult<std::vector<std::optional<Value>>> get_many(const Keys& keys, Level level = {}) const {
        std::vector<std::optional<Value>> values(std::size(keys));
        std::optional<Error> error;
        const auto decode = [&](std::size_t n, Bytes bytes) {
            auto decoded = decode_value<Value>(bytes);
            if (decoded)
                values[n].emplace(std::move(*decoded));
            else if (!error)
                error = std::move(decoded).error();
        };
        KVILT_TRY(view_many(keys, decode, level));
        if (error) return std::unexpected(std::move(*error));
        return values;
    }

    /// Calls use(n, Bytes) with the value of each keys[n] that is present, in order. See view() and get_many().
    template <class Keys = std::initializer_list<KeyView>, class Use, class Self = Derived,
              detail::ReadLevel Level = detail::ReadOptionsOf<Self>>
    [[nodiscard]] Result<void> view_many(const Keys& keys, Use&& use, Level level = {}) const {
        KVILT_TRY(detail::BackendAccess::check_usable(self()));
        const std::span given(keys); // not any range: one that makes its strings on the fly would leave views dangling
        std::vector<Bytes> converted;
        std::span<const Bytes> wanted;
        if constexpr (std::same_as<typename decltype(given)::value_type, Bytes>) {
            wanted = given;
        } else {
            converted.reserve(given.size());
            for (const KeyView key : given) converted.push_back(key);
            wanted = converted;
        }
        for (const Bytes key : wanted) KVILT_TRY(check_no_row_key(key));
        auto at = read_at(level);
        [[maybe_unused]] const auto guard = guard_callback(at);
        return detail::read_many(backend(), wanted, at,
                                 [&](std::size_t n, const Record& record) { use(n, record.cell.value); });
    }

    /// Returns the remaining TTL of `key`. Costs one point lookup.
    ///
    /// @return `forever` if the value has no TTL; an empty optional if the key is absent or has expired.
    template <class Self = Derived, detail::ReadLevel Level = detail::ReadOptionsOf<Self>>
    [[nodiscard]] Answer<RemainingTtl> ttl(KeyView key, Level level = {}) const {
        constexpr bool expires = Provides<detail::BackendIn<Self>, Capability::expires>;
        static_assert(expires, "kvilt: the values of this store have no TTL: include <kvilt/expiry.hpp>, and add "
                               "conflict::Expiring to the store, or conflict::ExpiringLastWriteWins to a ring.");
        KVILT_TRY(check_readable(key));
        if constexpr (expires) return backend().ttl(key, read_at(level));
    }

    /// Returns the entries of `range`, or all, in key order: `for (auto [key, value] : store.scan(prefix("a"))) ...`
    ///
    /// The result is a ScanRange, which shows the store as of this call; its reverse() begins with the last entry. A
    /// ring is read page by page, each page as of its own moment. `Key` decodes keys that kvilt::key() has encoded.
    /// Errors, also during the loop, are thrown as kvilt::Exception.
    template <class Key = Bytes, class Value = Bytes, class Self = Derived,
              detail::ReadLevel Level = detail::ReadOptionsOf<Self>>
    [[nodiscard]] auto scan(Range range = all(), Level level = {}) const {
        constexpr bool ordered =
            Provides<detail::BackendIn<Self>, Capability::ordered_keys, Capability::ordered_placement>;
        static_assert(ordered, "kvilt: there are no scans here, because a scan needs all keys in order: scan a store "
                               "with memtable::Art (and partition::ScatterGather if its shards are hashed) or on "
                               "remote::Etcd.");
        detail::BackendAccess::check_usable(self()).value();
        if constexpr (ordered)
            return detail::make_scan_range<Key, Value>(detail::BackendAccess::lifetime(self()), [&] {
                return backend().cursor(std::move(range), read_at(level), KeySpace::user);
            });
    }

    /// Calls visit(key, value) for each entry of `range`, until it returns Visit::stop; it may also return nothing.
    /// Unlike the other scan(), this one returns its errors.
    template <class Key = Bytes, class Value = Bytes, class Visitor, class Self = Derived,
              detail::ReadLevel Level = detail::ReadOptionsOf<Self>>
        requires(!detail::ReadLevel<std::remove_cvref_t<Visitor>>)
    [[nodiscard]] Result<void> scan(Range range, Visitor&& visit, Level level = {}) const {
        KVILT_TRY(detail::BackendAccess::check_usable(self()));
        if constexpr (!std::is_void_v<decltype(scan<Key, Value>(Range(), level))>) { // else it has said why
            auto cursor = scan<Key, Value>(std::move(range), level).release();
            return detail::visit_entries<Key, Value>(cursor, detail::Direction::forward, visit);
        }
    }

    /// Returns a Snapshot of the current state. Throws kvilt::Exception after close().
    [[nodiscard]] auto snapshot() const {
        using B = detail::BackendIn<Derived>;
        static_assert(Provides<B, Capability::snapshots>,
                      "kvilt: this store has no snapshots, because it keeps no older versions of its values or spreads "
                      "them over replicas: read what belongs together from one value, or choose another store.");
        detail::BackendAccess::check_usable(self()).value();
        if constexpr (Provides<B, Capability::snapshots>) return Snapshot<B>(detail::BackendAccess::ref(self()));
    }

protected:
    /// The snapshot that reads see, or null for the newest state.
    static constexpr std::nullptr_t read_point() noexcept { return nullptr; }

private:
    [[gnu::always_inline]] const Derived& self() const noexcept { return static_cast<const Derived&>(*this); }
    [[gnu::always_inline]] const auto& backend() const { return detail::BackendAccess::backend(self()); }

    [[gnu::always_inline]] Result<void> check_readable(Bytes key) const {
        KVILT_TRY(detail::BackendAccess::check_usable(self()));
        return check_no_row_key(key);
    }

    template <class Level>
    [[gnu::always_inline]] auto read_at(Level level) const {
        using B = detail::BackendIn<Derived>;
        return ReadAtOf<B>{self().read_point(), detail::level_of<B>(level)};
    }

    // Keeps the bytes that a callback sees valid, whatever it calls. A local engine needs nothing for that: its epoch
    // pin keeps the record alive, and tells close() that a read is running.
    template <class At>
    [[gnu::always_inline]] auto guard_callback([[maybe_unused]] At& at) const {
        using B = detail::BackendIn<Derived>;
        if constexpr (Provides<B, Capability::in_transaction>) {
            struct PinnedWrites { // a transaction frees an overwritten value at once, unless a snapshot sees it
                PinnedWrites(const B& transaction, At& read) : guard(transaction) {
                    if (read.snapshot == nullptr) read = guard.at();
                }
                SnapshotGuard<B> guard;
            };
            return PinnedWrites(backend(), at);
        } else if constexpr (Provides<B, Capability::remote> || Provides<B, Capability::type_erased>) {
            return detail::RunningCallback(detail::identity_of(backend()));
        } else {
            return NoOptions();
        }
    }
};

} // namespace kvilt
