// The typed write operations shared by stores, transactions and clients. Does not include the storage engine.
// docs/design/backend.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/batch.hpp>
#include <kvilt/core/codec.hpp>
#include <kvilt/detail/backend/operations.hpp>
#include <kvilt/detail/core/misuse.hpp>
#include <kvilt/detail/core/range_batch.hpp>
#include <kvilt/detail/front/backend_access.hpp>
#include <kvilt/detail/front/merging_update.hpp>
#include <kvilt/front/reads.hpp>

#include <concepts>
#include <optional>
#include <string>
#include <type_traits>

namespace kvilt::inline KVILT_ABI {

/// The key-value write operations that Store, Database, Transaction and the other writable front ends inherit.
///
/// These operations address the store's own key space, which is separate from its maps and tables. They keep no
/// references to their arguments and have the thread safety of `Derived`. Calling an operation that the store's
/// policies do not support is a compile-time error; docs/design/backend.md lists the requirements of each.
///
/// With `{.sync = true}`, a write is durable against power loss by the time the call returns, and a call that
/// finds nothing to write still syncs (see BasicWriteOptions::sync). Inside a transaction, writes are buffered, `sync`
/// applies to the commit, and any write error also fails the commit.
///
/// **Common write errors.** Any write can fail with the following codes:
///
/// - Errc::closed: the store was closed, destroyed or moved from, or was opened before the process forked.
/// - Errc::read_only: the store was opened read-only, or an earlier failure has stopped writes. See
///   Maintenance::resume().
/// - Errc::full: the disk is full or the memory budget is exhausted.
/// - Errc::io: a file operation failed, or a server rejected the request.
/// - Errc::corruption: the write had to read or compact data that turned out to be damaged.
/// - Errc::invalid_option: `sync` was requested, but the store has no write-ahead log (WAL) to sync.
/// - Errc::unavailable: too few replicas, or no server, could be reached. Nothing was written.
/// - Errc::outcome_unknown: replicas or a server did not respond in time. The write may have been applied, or may still
///   be applied later, even after a read has missed it. Retry only a conditional write that cannot succeed twice.
///
/// If writing or syncing the WAL fails with Errc::io or Errc::full, the store becomes read-only, and the write may or
/// may not be present after the store is reopened.
///
/// @tparam Derived The front end. It defines `PutOptions`, `EraseOptions` and `WriteResult`, and exposes `backend_` and
///     `check_usable()` to `detail::BackendAccess`. A transaction also defines `after_write()`.
template <class Derived>
class Writes {
public:
    /// Stores `value` under `key`, replacing any existing value.
    ///
    /// If the store supports TTLs, `options` can set one. A value that is written without a TTL never expires, even if
    /// the value that it replaces had one.
    ///
    /// @retval Errc::invalid_argument The key exceeds 64 KiB or is reserved for maps and tables, or the value exceeds
    ///     1 GiB. A ring also returns this if `options.context` was not read from this key or the consistency level is
    ///     unsupported.
    /// @retval Errc::conflict On a ring, `options.context` is missing or out of date (conflict::Version), or refers to
    ///     a write that never happened (vector clocks). Fetch the key again.
    /// @retval Errc::siblings On a ring with vector clocks, the key already has the maximum number of siblings.
    /// @retval Errc::clock_ahead On a ring, the write's timestamp is more than `drift_max` ahead of a node's clock.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Writes): Errc::read_only, Errc::full, Errc::io, Errc::corruption,
    ///     Errc::invalid_option, Errc::unavailable, Errc::outcome_unknown.
    template <class Value, class Self = Derived>
    [[nodiscard]] typename Self::WriteResult put(KeyView key, const Value& value,
                                                 const typename Self::PutOptions& options = {}) {
        return write(key, value, ext::Always(), options);
    }

    /// Stores `value` under `key` on a ring, at a consistency level that is checked at compile time.
    ///
    /// For example, `put(key, value, level::all)` waits for every replica.
    ///
    /// @retval Errc::invalid_argument The key or value is too large, or the key is reserved for maps and tables.
    /// @retval Errc::conflict With conflict::Version, the key already exists, so the write needs a context.
    /// @retval Errc::siblings With vector clocks, the key already has the maximum number of siblings.
    /// @retval Errc::clock_ahead The write's timestamp is more than `drift_max` ahead of a node's clock.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Writes): Errc::read_only, Errc::full, Errc::io, Errc::corruption,
    ///     Errc::invalid_option, Errc::unavailable, Errc::outcome_unknown.
    template <class Value, ConsistencyLevel level, class Self = Derived>
    [[nodiscard]] typename Self::WriteResult put(KeyView key, const Value& value, level::Tag<level> tag) {
        using B = detail::BackendIn<Self>;
        constexpr bool ring = !std::same_as<typename Self::WriteResult, Result<void>>;
        static_assert(ring, "kvilt: only writes to a ring have a consistency level. Omit the level.");
        if constexpr (ring) return put(key, value, {.level = detail::level_of<B>(tag)});
    }

    /// Removes `key` and its value. Erasing a key that does not exist is not an error.
    ///
    /// @retval Errc::invalid_argument The key exceeds 64 KiB or is reserved for maps and tables. A ring also returns
    ///     this if `options.context` was not read from this key or the consistency level is unsupported.
    /// @retval Errc::conflict On a ring with conflict::Version or vector clocks, `options.context` is missing or does
    ///     not match the stored version. Fetch the key again.
    /// @retval Errc::clock_ahead On a ring, the write's timestamp is more than `drift_max` ahead of a node's clock.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Writes): Errc::read_only, Errc::full, Errc::io, Errc::corruption,
    ///     Errc::invalid_option, Errc::unavailable, Errc::outcome_unknown.
    template <class Self = Derived>
    [[nodiscard]] typename Self::WriteResult erase(KeyView key, const typename Self::EraseOptions& options = {}) {
        return write(key, NoValue(), ext::Always(), options);
    }

    /// Atomically stores `value` under `key` unless the key already exists. A ring needs leaders for this.
    ///
    /// Costs one point lookup, plus one write on success.
    ///
    /// @return true if the value was stored; false if the key already exists.
    /// @retval Errc::invalid_argument The key exceeds 64 KiB or is reserved for maps and tables, or the value exceeds
    ///     1 GiB.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Writes): Errc::read_only, Errc::full, Errc::io, Errc::corruption,
    ///     Errc::invalid_option, Errc::unavailable, Errc::outcome_unknown.
    template <class Value, class Self = Derived>
    [[nodiscard]] Result<bool> put_if_absent(KeyView key, const Value& value,
                                             const typename Self::PutOptions& options = {}) {
        return write(key, value, ext::Equals(), options);
    }

    /// Atomically replaces the value of `key` if it currently equals `expected`. A ring needs leaders for this.
    ///
    /// Values are compared by their encoded bytes, so if `expected` is a string, it matches a value of any type that
    /// has those bytes. The new value inherits the TTL of the old one unless `options` sets a new TTL.
    ///
    /// Costs one point lookup, plus one write on success. If the values differ and `expected` is not a string, a second
    /// lookup checks the type of the stored value.
    ///
    /// @return true if the value was replaced; false if the key is absent or holds a different value.
    /// @retval Errc::incompatible The value was stored as a type other than `Expected`, so it can never match.
    /// @retval Errc::invalid_argument The key exceeds 64 KiB or is reserved for maps and tables, or the value exceeds
    ///     1 GiB.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Writes): Errc::read_only, Errc::full, Errc::io, Errc::corruption,
    ///     Errc::invalid_option, Errc::unavailable, Errc::outcome_unknown.
    template <class Expected, class Value, class Self = Derived>
    [[nodiscard]] Result<bool> compare_and_set(KeyView key, const Expected& expected, const Value& desired,
                                               const typename Self::PutOptions& options = {}) {
        static_assert(!std::is_arithmetic_v<Expected> || !std::is_arithmetic_v<Value> || std::same_as<Expected, Value>,
                      "kvilt: these two numbers have different types, so compare_and_set() would change the type of "
                      "the stored value. Pass both as the stored type.");
        const detail::ValueBytes<Expected> current(expected);
        const detail::ValueBytes<Value> next(desired);
        Result<bool> written = write(key, Bytes(next), ext::Equals{Bytes(current)}, options);
        if constexpr (!detail::ValueStoredAsBytes<Expected>)
            if (written.ok() && !*written) written = after_mismatch<Expected>(key, current, next, options);
        return written;
    }

    /// Reads, modifies and writes back the value of `key` on a ring with `conflict::VectorClock`.
    ///
    ///     store.update<Cart>("ann", unite, [](Cart& cart) { cart.insert("milk"); });
    ///
    /// The write replaces exactly the siblings that were read. It is not atomic: a concurrent write becomes a sibling,
    /// which the next update merges. Costs one read and one write, plus a second read if the ring holds TTLs.
    ///
    /// @tparam Value The type that the value is stored as.
    /// @param key The key to update.
    /// @param merge Takes the siblings as a `std::vector<Value>` and returns one `Value`. It is called only if there
    ///     are several, and must be commutative, associative and idempotent. It takes the place of the merge function
    ///     of `conflict::VectorClock<Merge>`; to use that one, pass `Merge()`.
    /// @param change A function that takes a `Value&` and is called only if the key exists, or one that takes a
    ///     `std::optional<Value>&` and can also create or erase the key. It runs at most once, and returns `void`, or a
    ///     `bool` that says whether to write.
    /// @param options The level applies to both the read and the write. Without a new TTL, the longest one is kept.
    /// @return true if the key was written or erased; false if it stayed absent or `change` returned false.
    /// @retval Errc::incompatible A sibling was stored as a type other than `Value`.
    /// @retval Errc::invalid_argument `options` has a context, or put() would reject the key or the value.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Writes): Errc::read_only, Errc::full, Errc::io, Errc::corruption,
    ///     Errc::invalid_option, Errc::unavailable, Errc::outcome_unknown.
    template <class Value = std::string, class Merge, class Change, class Self = Derived>
    [[nodiscard]] Result<bool> update(KeyView key, Merge&& merge, Change&& change,
                                      const typename Self::PutOptions& options = {}) {
        KVILT_TRY(check_writable());
        KVILT_TRY(detail::check_no_row_key(key));
        if constexpr (detail::can_update_merged<detail::BackendIn<Self>, Value, Merge>()) {
            const auto decode = [](Bytes bytes) { return decode_value<Value>(bytes); };
            const auto store = [&](const std::optional<Value>& value, const auto& replacing) {
                return value ? this->write(key, *value, ext::Always(), replacing)
                             : this->write(key, NoValue(), ext::Always(), replacing);
            };
            KVILT_TRY_ASSIGN(written,
                             detail::update_merged<Value>(backend(), key, merge, change, options, decode, store));
            if (written || !options.sync) return written;
            KVILT_TRY(check_writable());
            KVILT_TRY(backend().sync());
        }
        return false;
    }

    /// Applies all writes in `batch` atomically, even across shards and even if the process crashes.
    ///
    /// The batch is not modified and can be reused. A ring needs leaders, and if it is partitioned, all keys must have
    /// one partition key. Redis requires a remote::TaggedBatch instead of a Batch. If adding a write to the batch
    /// failed earlier, apply() returns that error and writes nothing.
    ///
    /// @retval Errc::invalid_argument The batch exceeds 2 GiB, contains an oversized key or value or a reserved key, or
    ///     writes to a map or table of a different store.
    /// @retval Errc::conflict The schema or indexes of a map or table changed after the batch was built. Rebuild the
    ///     batch.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Writes): Errc::read_only, Errc::full, Errc::io, Errc::corruption,
    ///     Errc::invalid_option, Errc::unavailable, Errc::outcome_unknown.
    template <class AnyBatch = Batch>
        requires std::is_class_v<AnyBatch>
    [[nodiscard]] Result<void> apply(const AnyBatch& batch, const WriteOptions& options = {}) {
        constexpr bool commits = std::derived_from<AnyBatch, Batch>
                                     ? ext::Provides<Derived, Capability::batches>
                                     : ext::Provides<detail::BackendIn<Derived>, ext::Trait::tagged_batches>;
        static_assert(commits,
                      "kvilt: this store cannot apply this batch atomically, because its keys may be on different "
                      "nodes or servers. Write them one by one, use presets::Mirrored or presets::DynamoDb as the "
                      "ring, or on Redis use a remote::TaggedBatch.");
        if constexpr (!commits)
            return {};
        else if constexpr (in_transaction())
            return self().after_write(commit(batch, options), &batch);
        else
            return commit(batch, options);
    }

    /// Atomically removes all keys in `range`, for example `store.erase_range(prefix("2025-"))`.
    ///
    /// Maps and tables are not affected. Outside a transaction, the cost does not depend on the number of keys: later
    /// scans skip the whole range at once, and the space is reclaimed in the background. Inside a transaction, the keys
    /// are erased one at a time.
    ///
    /// @retval Errc::invalid_argument The upper bound of `range` is longer than 1 GiB.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Writes): Errc::read_only, Errc::full, Errc::io, Errc::corruption,
    ///     Errc::invalid_option, Errc::unavailable, Errc::outcome_unknown.
    [[nodiscard]] Result<void> erase_range(const Range& range, const WriteOptions& options = {}) {
        constexpr bool erases = ext::Provides<Derived, Capability::range_erase>;
        static_assert(
            erases,
            "kvilt: this store cannot erase a range of keys. That needs presets::Mirrored, remote::Etcd, or table::Lsm "
            "or memtable::Art without replication. Erase the keys one by one instead.");
        KVILT_TRY(check_writable());
        if constexpr (!erases)
            return {};
        else if constexpr (in_transaction())
            return self().after_write(backend().erase_ranges(detail::range_tombstones(range), options));
        else
            return backend().erase_ranges(detail::range_tombstones(range), options);
    }

    /// Blocks until every acknowledged write is durable against power loss.
    ///
    /// For a remote store, the guarantee is only as strong as the server's. If the sync fails, a local store becomes
    /// read-only.
    ///
    /// @retval Errc::io The WAL could not be synced.
    /// @retval Errc::full The disk filled up while the WAL was being synced.
    /// @retval Errc::read_only An earlier write or sync failed. See Maintenance::resume().
    /// @retval Errc::not_found The store's files were deleted while it was open.
    /// @retval Errc::unavailable A remote server could not be reached.
    /// @retval Errc::closed The store is closed.
    [[nodiscard]] Result<void> sync() {
        constexpr bool syncs = ext::Provides<Derived, Capability::syncs>;
        static_assert(syncs, "kvilt: there is nothing to sync here: call sync() on a store with a write-ahead log, "
                             "such as log::Written, or pass {.sync = true} to transact().");
        KVILT_TRY(detail::BackendAccess::check(self()));
        if constexpr (syncs) return backend().sync();
    }

    /// @cond
    KVILT_MISUSE(put, "put() needs a store that is not const, and takes a key, a value of a named type and then any "
                      "options, as in put(key, value, {.sync = true}) or put(key, value, {.expires_in = 10s}).")
    KVILT_MISUSED_OPTIONS(detail::AnyArgument, detail::AnyArgument)
    KVILT_MISUSE(erase, "erase() needs a store that is not const, and takes one key and then any options, as in "
                        "erase(key, {.sync = true}). For several keys, call erase_range(kvilt::range(first, end)).")
    KVILT_REFUSE(auto apply(const WriteOptions&, const Batch&) const volatile,
                 "apply() takes the batch first, as in apply(batch, {.sync = true}).")
    KVILT_REFUSE(auto apply(const Batch*, const WriteOptions& = {}) const volatile,
                 "apply() takes the batch itself, not a pointer to it.")
    /// @endcond

private:
    [[KVILT_ALWAYS_INLINE]] Derived& self() noexcept { return static_cast<Derived&>(*this); }
    [[KVILT_ALWAYS_INLINE]] auto& backend() { return detail::BackendAccess::backend(self()); }
    static constexpr bool in_transaction() {
        return ext::Provides<detail::BackendIn<Derived>, ext::Trait::in_transaction>;
    }

    [[KVILT_ALWAYS_INLINE]] Result<void> check_writable() {
        return detail::BackendAccess::check(self(), detail::Access::write);
    }

    struct NoValue {};
    template <class Condition, class Self>
    using ResultOfWrite =
        std::conditional_t<std::same_as<Condition, ext::Always>, typename Self::WriteResult, Result<bool>>;

    // The common path of all single-key writes. Passing NoValue erases the key.
    template <class Value, class Condition, class Options>
    [[KVILT_ALWAYS_INLINE]] auto write(Bytes key, const Value& value, Condition condition, const Options& options) {
        constexpr bool possible =
            std::same_as<Condition, ext::Always> || ext::Provides<Derived, Capability::conditional_writes>;
        static_assert(possible,
                      "kvilt: this ring has no conditional writes. Pass the context from fetch() to put(), or use a "
                      "ring with leaders and conflict::Overwrite, such as presets::Mirrored or presets::DynamoDb.");
        if constexpr (!possible)
            return Result<bool>();
        else if constexpr (in_transaction())
            return self().after_write(check_and_write(key, value, condition, options));
        else
            return check_and_write(key, value, condition, options);
    }

    template <class Value, class Condition, class Options, class Self = Derived>
    [[KVILT_ALWAYS_INLINE]] ResultOfWrite<Condition, Self>
    check_and_write(Bytes key, const Value& value, Condition condition, const Options& options) {
        KVILT_TRY(check_writable());
        KVILT_TRY(detail::check_no_row_key(key));
        if constexpr (std::same_as<Value, NoValue>)
            return write_bytes(key, std::nullopt, condition, options);
        else
            return write_bytes(key, Bytes(detail::ValueBytes<Value>(value)), condition, options);
    }

    template <class Condition, class Options, class Self = Derived>
    [[KVILT_ALWAYS_INLINE]] ResultOfWrite<Condition, Self> write_bytes(Bytes key, std::optional<Bytes> value,
                                                                       Condition condition, const Options& options) {
        if constexpr (in_transaction())
            KVILT_TRY(detail::check_sizes(key.size(), value ? value->size() : 0)); // fail now rather than at commit
        return backend().write(key, value, condition, options);
    }

    // Called when the stored bytes differ from `expected`. Handles two special cases: the stored value may be equal to
    // `expected` but use an older encoding, or it may have a different type.
    template <class Expected, class Options>
    [[KVILT_NOINLINE]] Result<bool> after_mismatch(Bytes key, [[maybe_unused]] Bytes expected,
                                                   [[maybe_unused]] Bytes desired,
                                                   [[maybe_unused]] const Options& options) {
        using Codec = ValueCodec<Expected>;
        if constexpr (requires { requires Codec::unnamed_schema != Codec::schema; }) {
            std::string older(expected); // kvilt 0.6 hashed variants with named alternatives differently
            detail::coding::store(older.data(), Codec::unnamed_schema);
            Result<bool> written = write(key, desired, ext::Equals{Bytes(older)}, options);
            if (!written.ok() || *written) return written;
        }
        if constexpr (requires { requires Codec::has_library_ticks; }) {
            std::string foreign; // the value may have been written with another standard library
            static_cast<void>(detail::view_value(backend(), key, {}, [&](Bytes bytes) { foreign = bytes; }));
            if (const auto value = Codec::decode(foreign);
                value.ok() && Bytes(detail::ValueBytes<Expected>(*value)) == expected)
                return write(key, desired, ext::Equals{Bytes(foreign)}, options);
        }
        if constexpr (requires { Codec::decode(expected); }) {
            // Read the value to detect a type mismatch. Any other read error is ignored, because the comparison has
            // already failed and false is still the correct result.
            auto stored = detail::read_value<Expected>(backend(), key);
            if (!stored.ok() && stored.error() == Errc::incompatible) {
                Result<bool> failed = std::unexpected(std::move(stored).error());
                if constexpr (in_transaction()) return self().after_write(std::move(failed));
                return failed;
            }
        }
        return false;
    }

    template <class AnyBatch>
    Result<void> commit(const AnyBatch& batch, const WriteOptions& options) {
        KVILT_TRY(check_writable());
        if constexpr (in_transaction()) {
            KVILT_TRY(batch.check_entries(backend().store()));
            KVILT_TRY(batch.check_schemas()); // fail now, because retrying cannot fix a batch with an old schema
        } else {
            KVILT_TRY(batch.check_entries(detail::identity_of(backend())));
        }
        if constexpr (std::derived_from<AnyBatch, Batch>)
            if (batch.completion() != nullptr) [[unlikely]]
                return detail::commit_completed(backend(), batch, options);
        return backend().commit(batch, ext::Always(), options);
    }
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
