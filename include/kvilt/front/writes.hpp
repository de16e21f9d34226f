// The typed writes that stores, transactions and clients share. Includes no engine.
// docs/design/backend.md
#pragma once

#include <kvilt/core/batch.hpp>
#include <kvilt/core/codec.hpp>
#include <kvilt/detail/backend/operations.hpp>
#include <kvilt/detail/core/range_batch.hpp>
#include <kvilt/detail/front/backend_access.hpp>
#include <kvilt/front/reads.hpp>

#include <concepts>
#include <optional>
#include <string>
#include <type_traits>

namespace kvilt {

/// The writes of a store's own keys. Store, Transaction and all other front ends that write inherit them from here.
///
/// A call that the backend cannot support does not compile, and the diagnostic says why; docs/design/backend.md has the
/// table. Calls keep no references to their arguments, and are as thread-safe as `Derived` says. With `{.sync = true}`,
/// a write survives power loss when the call returns. In a transaction, the error of any write also fails the commit.
///
/// `Derived` supplies `PutOptions`, `EraseOptions` and `PutResult`, and to detail::BackendAccess `backend_` and
/// `check_not_forked()`. A transaction also supplies `keep_error()`.
///
/// @retval Errc::closed The store was closed or destroyed, or this object was moved from.
/// @retval Errc::invalid_argument The key exceeds 64 KiB or belongs to a map or table, or the value exceeds 1 GiB.
/// @retval Errc::read_only The store was opened read-only, or an earlier write has failed: see resume().
/// @retval Errc::unavailable Too few replicas or no server could be reached. Nothing was written.
/// @retval Errc::unknown With replicas or servers: the write may have happened, or may still happen.
template <class Derived>
class Writes {
public:
    /// Writes `value` under `key`. In a store with TTLs, `options` may set one; otherwise the value has none.
    ///
    /// @retval Errc::conflict On a ring with versions: `options.context` is not that of the current version.
    /// @retval Errc::invalid_argument On a ring: `options.context` was not read from `key`. Nothing is written.
    template <class Value, class Self = Derived>
    [[nodiscard]] typename Self::PutResult put(KeyView key, const Value& value,
                                               const typename Self::PutOptions& options = {}) {
        return write(key, value, Always(), options);
    }

    /// Writes to a ring at a consistency level that the compiler checks: `put(key, value, level::all)`.
    template <class Value, ConsistencyLevel level, class Self = Derived>
    [[nodiscard]] typename Self::PutResult put(KeyView key, const Value& value, LevelTag<level> tag) {
        using B = detail::BackendIn<Self>;
        constexpr bool ring = !std::same_as<typename Self::PutResult, Result<void>>;
        static_assert(ring, "kvilt: only the writes of a ring have consistency levels: omit the level.");
        if constexpr (ring) return put(key, value, {.level = detail::level_of<B>(tag)});
    }

    /// Removes `key` and its value. Erasing an absent key succeeds.
    template <class Self = Derived>
    [[nodiscard]] typename Self::PutResult erase(KeyView key, const typename Self::EraseOptions& options = {}) {
        return write(key, NoValue(), Always(), options);
    }

    /// Atomically writes `value` if `key` is absent.
    ///
    /// @return Whether it wrote.
    template <class Value, class Self = Derived>
    [[nodiscard]] Answer<bool> put_if_absent(KeyView key, const Value& value,
                                             const typename Self::PutOptions& options = {}) {
        return write(key, value, Equals(), options);
    }

    /// Atomically replaces the value of `key` if it currently equals `expected`.
    ///
    /// Values are compared by their encoded bytes; a string stands for any value with these bytes, as in get(). The new
    /// value keeps the TTL of the old one unless `options` sets one. Costs one point lookup and, on success, one write.
    /// If the values differ and `expected` is no string, a second lookup checks the type.
    ///
    /// @return true if the value was replaced; false if the key is absent or holds another value.
    /// @retval Errc::incompatible The value was put as another type than `Expected`, so they can never be equal.
    template <class Expected, class Value, class Self = Derived>
    [[nodiscard]] Answer<bool> compare_and_set(KeyView key, const Expected& expected, const Value& desired,
                                               const typename Self::PutOptions& options = {}) {
        static_assert(!std::is_arithmetic_v<Expected> || !std::is_arithmetic_v<Value> || std::same_as<Expected, Value>,
                      "kvilt: these two numbers have different types, so compare_and_set() would change the type of "
                      "the stored value: give both the type that it was put as.");
        const ValueBytes<Expected> current(expected);
        const ValueBytes<Value> next(desired);
        Answer<bool> written = write(key, Bytes(next), Equals{Bytes(current)}, options);
        if constexpr (!ValueStoredAsBytes<Expected>)
            if (written.has_value() && !*written) written = after_mismatch<Expected>(key, current, next, options);
        return written;
    }

    /// Writes everything in the batch or nothing, even if the process crashes and if the keys are in several shards.
    ///
    /// Redis takes a remote::TaggedBatch instead of a Batch.
    ///
    /// @retval Errc::invalid_argument The batch exceeds 2 GiB, or changes maps or tables of another store.
    /// @retval Errc::conflict The definition of a map or table has changed since the batch was filled.
    template <class AnyBatch = Batch>
    [[nodiscard]] Result<void> apply(const AnyBatch& batch, const WriteOptions& options = {}) {
        constexpr bool commits = Provides < detail::BackendIn<Derived>,
                       std::derived_from<AnyBatch, Batch> ? Capability::batches : Capability::tagged_batches > ;
        static_assert(commits, "kvilt: this store cannot commit such a batch, because its keys may be on several nodes "
                               "or servers: write them one by one, or on Redis use a remote::TaggedBatch.");
        if constexpr (!commits)
            return {};
        else if constexpr (in_transaction())
            return self().keep_error(commit(batch, options));
        else
            return commit(batch, options);
    }

    /// Atomically removes all keys of `range`: `store.erase_range(prefix("2025-"))`. Maps and tables keep their rows.
    ///
    /// Except in a transaction, the cost does not depend on the number of keys, and later scans skip them at once.
    /// Their space is reclaimed in the background.
    [[nodiscard]] Result<void> erase_range(const Range& range, const WriteOptions& options = {}) {
        constexpr bool erases = Provides<detail::BackendIn<Derived>, Capability::range_erase>;
        static_assert(erases, "kvilt: this store cannot erase a range of keys, which needs table::Lsm or memtable::Art "
                              "without replicas, or remote::Etcd: erase the keys one by one.");
        KVILT_TRY(detail::BackendAccess::check(self()));
        if constexpr (!erases)
            return {};
        else if constexpr (in_transaction())
            return self().keep_error(backend().erase_ranges(detail::range_tombstones(range), options));
        else
            return backend().erase_ranges(detail::range_tombstones(range), options);
    }

    /// Returns when every acknowledged write survives power loss; on servers, as far as their engine promises that.
    [[nodiscard]] Result<void> sync() {
        constexpr bool syncs = Provides<detail::BackendIn<Derived>, Capability::syncs>;
        static_assert(syncs, "kvilt: there is nothing to sync here: call sync() on a store with a write-ahead log, "
                             "such as log::Mapped, or pass {.sync = true} to transact().");
        KVILT_TRY(detail::BackendAccess::check(self()));
        if constexpr (syncs) return backend().sync();
    }

private:
    [[gnu::always_inline]] Derived& self() noexcept { return static_cast<Derived&>(*this); }
    [[gnu::always_inline]] auto& backend() { return detail::BackendAccess::backend(self()); }
    static constexpr bool in_transaction() { return Provides<detail::BackendIn<Derived>, Capability::in_transaction>; }

    struct NoValue {};
    template <class Condition, class Self>
    using ResultOfWrite = std::conditional_t<std::same_as<Condition, Always>, typename Self::PutResult, Result<bool>>;

    // Every write of a single key goes through here. NoValue erases the key.
    template <class Value, class Condition, class Options>
    [[gnu::always_inline]] auto write(Bytes key, const Value& value, Condition condition, const Options& options) {
        constexpr bool possible =
            std::same_as<Condition, Always> || Provides<detail::BackendIn<Derived>, Capability::conditional_writes>;
        static_assert(possible, "kvilt: a store with replicas has no conditional writes, because no node sees all "
                                "writes of a key first: put with the context of fetch(), or use remote::Etcd.");
        if constexpr (!possible)
            return Result<bool>();
        else if constexpr (in_transaction())
            return self().keep_error(check_and_write(key, value, condition, options));
        else
            return check_and_write(key, value, condition, options);
    }

    template <class Value, class Condition, class Options, class Self = Derived>
    [[gnu::always_inline]] ResultOfWrite<Condition, Self> check_and_write(Bytes key, const Value& value,
                                                                          Condition condition, const Options& options) {
        KVILT_TRY(detail::BackendAccess::check(self()));
        KVILT_TRY(check_no_row_key(key));
        if constexpr (std::same_as<Value, NoValue>)
            return write_bytes(key, std::nullopt, condition, options);
        else
            return write_bytes(key, Bytes(ValueBytes<Value>(value)), condition, options);
    }

    template <class Condition, class Options, class Self = Derived>
    [[gnu::always_inline]] ResultOfWrite<Condition, Self> write_bytes(Bytes key, std::optional<Bytes> value,
                                                                      Condition condition, const Options& options) {
        if constexpr (in_transaction())
            KVILT_TRY(check_sizes(key.size(), value ? value->size() : 0)); // not only at commit
        return backend().write(key, value, condition, options);
    }

    // compare_and_set() has found other bytes than `expected`. They may still be an equal value, or one of another
    // type.
    template <class Expected, class Options>
    [[gnu::noinline]] Result<bool> after_mismatch(Bytes key, [[maybe_unused]] Bytes expected,
                                                  [[maybe_unused]] Bytes desired,
                                                  [[maybe_unused]] const Options& options) {
        using Codec = ValueCodec<Expected>;
        if constexpr (requires { requires Codec::unnamed_schema != Codec::schema; }) {
            std::string older(expected); // kvilt 0.6 gave a variant with named alternatives another schema hash
            coding::store(older.data(), Codec::unnamed_schema);
            Result<bool> written = write(key, desired, Equals{Bytes(older)}, options);
            if (!written || *written) return written;
        }
        if constexpr (requires { Codec::decode(expected); }) {
            // Any other error of this read is dropped, because "not written" remains the right answer.
            auto stored = detail::read_value<Expected>(backend(), key);
            if (!stored.has_value() && stored.error() == Errc::incompatible) {
                Result<bool> failed = std::unexpected(std::move(stored).error());
                if constexpr (in_transaction()) return self().keep_error(std::move(failed));
                return failed;
            }
        }
        return false;
    }

    template <class AnyBatch>
    Result<void> commit(const AnyBatch& batch, const WriteOptions& options) {
        KVILT_TRY(detail::BackendAccess::check(self()));
        if constexpr (in_transaction()) {
            KVILT_TRY(batch.check_entries(backend().store()));
            KVILT_TRY(batch.check_fences()); // else the function would run again and again with the same stale batch
        } else {
            KVILT_TRY(batch.check_rows(detail::identity_of(backend())));
        }
        return backend().commit(batch, Always(), options);
    }
};

} // namespace kvilt
