// Replicated counters (CRDTs). Include <kvilt/ring/crdt.hpp> to use them.
// See docs/policies/conflict.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/ring/client/crdt_client.hpp>

#include <cstdint>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI {

/// A collection of replicated counters that any node can update without losing concurrent additions.
///
/// The store must use conflict::Crdt. Each key names one counter, which starts at 0. Additions are not idempotent: one
/// that fails with `Errc::outcome_unknown` may or may not have been applied, so retrying it can count it twice. If you
/// need an exact count, insert a unique ID for each event into a set instead; see Sets.
///
/// A Counters object is copyable and as thread-safe as the store. It may outlive the store, in which case its
/// operations fail with `Errc::closed`.
template <class Ring>
class Counters {
public:
    /// Opens the counters of a store.
    /// @param store The store, or a client returned by `store.via(node)`.
    /// @param prefix A string that is prepended to every key.
    /// @throws Exception With `Errc::closed` if the store has been closed.
    template <class S>
    explicit Counters(const S& store, std::string prefix = {}) : client_(detail::client_of(store), std::move(prefix)) {}

    /// Adds `amount`, which may be negative, to the counter `key`.
    ///
    /// One replica applies the addition, and the result is then sent to the others. `options.context` must be empty.
    ///
    /// @retval Errc::unavailable Too few replicas are reachable. The counter is unchanged.
    /// @retval Errc::outcome_unknown Too few replicas confirmed the addition. It may or may not have been applied.
    /// @retval Errc::incompatible The key holds a set.
    /// @retval Errc::invalid_argument The key is too long or reserved, or the store does not support `options`.
    /// @retval Errc::full A replica is out of space, or the counter has accumulated too much per-node state. In the
    ///   latter case, start all nodes and call ClusterAdmin::repair().
    /// @retval Errc::io A system call failed on the replicas.
    /// @retval Errc::corruption The replicas' data is damaged.
    /// @retval Errc::read_only The replicas have stopped accepting writes after an earlier failure.
    /// @retval Errc::closed The store has been closed.
    Result<WriteSummary> add(KeyView key, std::int64_t amount = 1, const detail::RingWriteOptions& options = {}) {
        std::string operation = Ring::Conflict::add(amount);
        if (client_.has_stale_replica(key)) // an addition needs no read quorum, so errors are left to the write
            (void)client_.read(key, options.level, [&](const Cell& seen) -> Result<void> {
                operation = Ring::Conflict::add(amount, seen);
                return {};
            });
        return client_.write(key, operation, options);
    }

    /// Returns the sum of all additions to the counter `key`, or 0 if there are none. The sum wraps modulo 2^64.
    ///
    /// @retval Errc::unavailable Too few replicas answered.
    /// @retval Errc::incompatible The key holds a set.
    /// @retval Errc::invalid_argument The key is reserved, or the store does not support `options.level`.
    /// @retval Errc::corruption Every replica that answered has damaged data.
    /// @retval Errc::closed The store has been closed.
    [[nodiscard]] Result<std::int64_t> get(KeyView key, const ReadOptions& options = {}) const {
        std::int64_t sum = 0;
        KVILT_TRY(client_.read(key, options.level, [&sum](const Cell& cell) {
            sum = Ring::Conflict::count(cell);
            return Ring::Conflict::check_counter(cell);
        }));
        return sum;
    }

    /// Deletes the counter `key`.
    ///
    /// Only do this once the counter is no longer being updated, because a concurrent addition can resurrect part of
    /// the old sum. To reset a counter that is still in use, add the negative of its current value.
    ///
    /// @retval Errc::unavailable Too few replicas are reachable. The counter is unchanged.
    /// @retval Errc::outcome_unknown Too few replicas confirmed the deletion. It may or may not have been applied.
    /// @retval Errc::invalid_argument The key is too long or reserved, or `options` is not valid for this store.
    /// @retval Errc::io A system call failed on the replicas.
    /// @retval Errc::full The replicas are out of space.
    /// @retval Errc::corruption The replicas' data is damaged.
    /// @retval Errc::read_only The replicas have stopped accepting writes after an earlier failure.
    /// @retval Errc::closed The store has been closed.
    Result<WriteSummary> erase(KeyView key, const detail::RingWriteOptions& options = {}) {
        return client_.erase(key, options);
    }

private:
    detail::CrdtClient<Ring> client_;
};

/// Deduces the ring type from a store or a client.
template <class S>
explicit Counters(const S&, std::string = {}) -> Counters<detail::RingOf<S>>;

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
