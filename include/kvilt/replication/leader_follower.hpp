// Leader-based replication: one replica of each key orders its writes, and the others follow.
// See docs/policies/replication.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/bytes.hpp>
#include <kvilt/replication/concept.hpp>

#include <string>

namespace kvilt::inline KVILT_ABI {

/// Determines when replication::LeaderFollower acknowledges a write.
enum class Ack : std::uint8_t {
    async,    ///< As soon as the leader has the write. A failover can lose recently acknowledged writes.
    majority, ///< Once a majority of the replicas has the write, so that every future leader will have it too.
    all,      ///< Once every replica has the write. Writes fail while any replica is down.
};

} // namespace kvilt::inline KVILT_ABI

namespace kvilt::inline KVILT_ABI::replication {

/// Leader-based replication with automatic failover.
///
/// One replica of each key is the leader and orders its writes. If the leader fails, a majority of the replicas elects
/// a new one. With two replicas, all nodes of the ring vote instead, so that the follower can take over as long as the
/// ring has at least three nodes.
///
/// With `Ack::majority` and `Ack::all`, single-key operations are linearizable, because each read goes to the leader
/// and confirms its leadership with a majority. With `Ack::async`, a read contacts only the leader. The memtable must
/// be ordered, because followers catch up in key order.
///
/// The protocol follows Raft (Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm", 2014),
/// except that the log holds only keys, and the stored data their values. Followers discard divergent writes as in
/// Kafka's KIP-101.
///
/// @tparam N The number of replicas of each key, from 2 to 16.
/// @tparam ack When a write is acknowledged.
template <std::size_t N = 3, Ack ack = Ack::majority>
struct LeaderFollower {
    static_assert(N >= 2 && N <= 16,
                  "kvilt: LeaderFollower<N, ack> requires 2 to 16 replicas. For a single copy, use replication::None.");

    /// Options for leader-based replication. Set them through the `.replication` field of the store's options.
    struct Options {
        /// The minimum size of each node's log of changed keys, in bytes. The log also keeps 1/128 of the size of the
        /// node's data if that is more, and grows to twice as much before it is truncated. A follower that has missed
        /// more than the log holds gets a full copy. Without SSTables, the log is in memory and the minimum is divided
        /// by 64. A small disk that is full keeps less.
        std::size_t log_bytes_min = 1_MiB;

        /// The size of each page of a catch-up, in bytes. Must be at least 1. Larger pages need fewer round trips, but
        /// more memory: a follower buffers up to 16. After a large commit, a page may grow to a sixteenth of the
        /// memtables' size.
        std::size_t catch_up_page_bytes = 256_KiB;

        /// Timeouts and limits for slow and hung disks.
        SlowDiskOptions slow_disks{};

        /// The schedule of background maintenance.
        MaintenanceSchedule maintenance{};
    };

    /// This policy fills the replication slot.
    static constexpr Slot slot = Slot::replication;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "replication::LeaderFollower";
    /// The identifier of the on-disk format, which a store records at creation and checks on every open.
    static constexpr std::string_view format = "leader/1";
    /// Provides replication with a leader, TTLs and, unless `ack` is `Ack::async`, linearizable reads and writes.
    static constexpr Capabilities provides =
        Capabilities{Capability::replicated, Capability::leader, Capability::expires} |
        (ack == Ack::async ? Capabilities{} : Capabilities{Capability::reads_see_writes, Capability::linearizable});
    /// This policy uses the leader-based protocol.
    static constexpr ReplicationKind kind = ReplicationKind::leader;
    /// The number of replicas of each key.
    static constexpr std::size_t replication_factor = N;
    /// The number of replicas that form a majority.
    static constexpr std::size_t majority = N / 2 + 1;
    /// Whether every node of the ring votes in elections, rather than only the replicas. This is needed with two
    /// replicas, because the survivor of a failure would not be a majority on its own.
    static constexpr bool all_nodes_vote = N < 3;

    /// Whether level `L` is supported. The only unsupported combination is `linearizable` with `Ack::async`.
    template <ConsistencyLevel L>
    static constexpr bool offers = L != ConsistencyLevel::linearizable || ack != Ack::async;

    /// Checks the options.
    /// @retval Errc::invalid_option `catch_up_page_bytes` is 0, or a timeout in `slow_disks` is not positive.
    static Result<void> validate(const Options& options) {
        if (options.catch_up_page_bytes != 0) return options.slow_disks.validate();
        return failure(
            Errc::invalid_option, "open",
            "replication::LeaderFollower: catch_up_page_bytes is 0, so no follower could catch up: choose at least 1");
    }

    /// Returns the plan for a write. A replica counts toward `needed` only if it has this write and all earlier ones.
    /// The leader is included in the count.
    /// @retval Errc::invalid_argument `level` is `linearizable` and `ack` is `Ack::async`.
    static Result<WritePlan> write_plan(ConsistencyLevel level, const Options&) {
        KVILT_TRY(check(level));
        return WritePlan{.needed = ext::required_answers(level, N,
                                                         ack == Ack::async      ? 1
                                                         : ack == Ack::majority ? majority
                                                                                : N)};
    }

    /// Returns the plan for a read. A replica counts toward `needed` only if it confirms the leader's term and has the
    /// value being returned. The leader is included in the count. A read at `ConsistencyLevel::one` can instead be
    /// served by any replica.
    /// @retval Errc::invalid_argument `level` is `linearizable` and `ack` is `Ack::async`.
    static Result<ReadPlan> read_plan(ConsistencyLevel level, const Options&) {
        KVILT_TRY(check(level));
        return ReadPlan{.needed = ext::required_answers(level, N, ack == Ack::async ? 1 : majority)};
    }

private:
    static Result<void> check(ConsistencyLevel level) {
        if (level == ConsistencyLevel::linearizable && ack == Ack::async)
            return failure(Errc::invalid_argument, "choose level",
                           "level linearizable needs replication::LeaderFollower<N, Ack::majority>");
        return {};
    }
};

} // namespace kvilt::inline KVILT_ABI::replication

#include <kvilt/detail/core/restore_macros.def>
