// Leaderless replication with read and write quorums.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/bytes.hpp>
#include <kvilt/replication/concept.hpp>

#include <algorithm>
#include <string>

namespace kvilt::inline KVILT_ABI {

/// The consistency mode of replication::Quorum.
enum class QuorumMode : std::uint8_t {
    /// Only a key's own replicas count toward a quorum. If R + W > N, a read sees every write that was acknowledged
    /// before the read began (a regular register). During a network partition, the side without a quorum rejects
    /// requests.
    strict,

    /// A strict quorum in which single-key operations are linearizable. Each write first reads the newest version, and
    /// each read writes its result back before returning (Attiya, Bar-Noy and Dolev, 1995; Lynch and Shvartsman, 1997).
    linearizable,

    /// A fallback node stands in for an unreachable replica and hands the writes over later (hinted handoff). The store
    /// stays writable as long as any W nodes are reachable, but a read can miss an acknowledged write even if
    /// R + W > N. A fallback node cannot show that a key is absent: a read that finds no value, and an erase that must
    /// read the key first, fail with `Errc::unavailable` if too few of the key's own replicas answer.
    sloppy,
};

/// Determines when a read updates the replicas that returned stale data.
enum class ReadRepair : std::uint8_t {
    /// The read sends its result to the stale replicas without waiting for them to acknowledge it.
    after,

    /// A read at the standard level waits until W replicas have its result. This is slower, but if R + W > N, a later
    /// read never returns an older value.
    before,

    /// Reads do not repair replicas, which leaves the job to hinted handoff and anti-entropy.
    none,
};

} // namespace kvilt::inline KVILT_ABI

namespace kvilt::inline KVILT_ABI::replication {

/// Leaderless, Dynamo-style replication with read and write quorums.
///
/// Every write is sent to all `N` replicas of its key and succeeds once `W` of them have acknowledged it. A read
/// succeeds once `R` replicas have answered. Individual requests can override these numbers with a ConsistencyLevel.
/// The conflict policy reconciles concurrent writes. The memtable must be ordered, because anti-entropy reads keys in
/// order.
///
/// Sources: Gifford, "Weighted Voting for Replicated Data", 1979; DeCandia et al., "Dynamo: Amazon's Highly Available
/// Key-value Store", 2007.
///
/// @tparam N The number of replicas of each key, from 1 to 16.
/// @tparam R The read quorum, from 1 to `N`. A larger quorum returns fresher data, but tolerates fewer failed nodes.
/// @tparam W The write quorum, from 1 to `N`. A larger quorum makes writes safer, but tolerates fewer failed nodes.
/// @tparam mode Whether the quorum is strict, linearizable or sloppy.
template <std::size_t N = 3, std::size_t R = 2, std::size_t W = 2, QuorumMode mode = QuorumMode::strict>
struct Quorum {
    static_assert(N >= 1 && N <= 16, "kvilt: Quorum<N, R, W> requires 1 to 16 replicas. Choose an N in that range.");
    static_assert(1 <= R && R <= N && 1 <= W && W <= N,
                  "kvilt: Quorum<N, R, W> must have 1 <= R <= N and 1 <= W <= N: at most N replicas can answer.");

    /// Options for quorum replication. Set them through the `.replication` field of the store's options.
    struct Options {
        /// Controls read repair, in which a read updates any stale replicas that it finds. In
        /// `QuorumMode::linearizable`, a read at the standard level always repairs before it returns, regardless of
        /// this option.
        ReadRepair read_repair = ReadRepair::after;

        /// The maximum total size of the hints that each node stores for unreachable nodes, in bytes. A higher limit
        /// covers longer outages but uses more space. Hints beyond the limit are rejected, and anti-entropy repairs the
        /// difference later.
        std::size_t hint_bytes_max = 64_MiB;

        /// Timeouts and limits for slow and hung disks.
        SlowDiskOptions slow_disks{};

        /// The schedule of background maintenance.
        MaintenanceSchedule maintenance{};

        /// Confirms that `open()` may delete replicas if the ring has more than `N` of each key. Otherwise, it fails
        /// with `Errc::incompatible`. Only a ring with partition::Slots can change its replication factor.
        bool drop_replicas = false;
    };

    /// This policy fills the replication slot.
    static constexpr Slot slot = Slot::replication;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "replication::Quorum";
    /// The identifier of the on-disk format, which a store records at creation and checks on every open.
    static constexpr std::string_view format = "copies";
    /// Whether every read quorum overlaps every write quorum.
    static constexpr bool intersects = R + W > N&& mode != QuorumMode::sloppy;

    /// Provides replication. Reads see all acknowledged writes if the quorums overlap, and operations are linearizable
    /// in `QuorumMode::linearizable`.
    static constexpr Capabilities provides =
        Capabilities{Capability::replicated} |
        (intersects ? Capabilities{Capability::reads_see_writes} : Capabilities{}) |
        (mode == QuorumMode::linearizable ? Capabilities{Capability::linearizable} : Capabilities{});

    /// This policy uses the quorum protocol.
    static constexpr ReplicationKind kind = ReplicationKind::quorum;
    /// The number of replicas of each key.
    static constexpr std::size_t replication_factor = N;
    /// The default read quorum.
    static constexpr std::size_t reads = R;
    /// The default write quorum.
    static constexpr std::size_t writes = W;
    /// Whether fallback nodes count toward a quorum.
    static constexpr bool is_sloppy = mode == QuorumMode::sloppy;
    /// Whether single-key operations are linearizable by default.
    static constexpr bool is_linearizable = mode == QuorumMode::linearizable;

    /// Whether level `L` is supported. `linearizable` requires `QuorumMode::linearizable`, and `two` requires `N >= 2`.
    template <ConsistencyLevel L>
    static constexpr bool offers =
        L == ConsistencyLevel::linearizable ? is_linearizable : (L == ConsistencyLevel::two ? N >= 2 : true);

    /// Checks the options.
    /// @retval Errc::invalid_option A timeout in `slow_disks` is not positive.
    static Result<void> validate(const Options& options) { return options.slow_disks.validate(); }

    /// Returns the plan for a write at `level`.
    /// @retval Errc::invalid_argument `level` is not supported; see #offers.
    static Result<WritePlan> write_plan(ConsistencyLevel level, const Options&) {
        KVILT_TRY(check(level));
        WritePlan plan{.needed = ext::required_answers(level, N, W), .uses_fallback_nodes = is_sloppy};
        plan.version_first =
            is_linearizable && (level == ConsistencyLevel::standard || level == ConsistencyLevel::linearizable);
        plan.versions_needed = plan.version_first ? R : 0;
        return plan;
    }

    /// Returns the plan for a read at `level`.
    /// @retval Errc::invalid_argument `level` is not supported; see #offers.
    static Result<ReadPlan> read_plan(ConsistencyLevel level, const Options& options) {
        KVILT_TRY(check(level));
        ReadPlan plan{.needed = ext::required_answers(level, N, R), .uses_fallback_nodes = is_sloppy};
        const bool full = level == ConsistencyLevel::standard || level == ConsistencyLevel::linearizable;
        plan.write_back = full && (is_linearizable || options.read_repair == ReadRepair::before);
        plan.write_back_needed = W;
        plan.agreement_is_enough = 2 * plan.needed > N;
        plan.repair = options.read_repair != ReadRepair::none;
        return plan;
    }

private:
    static Result<void> check(ConsistencyLevel level) {
        if (level == ConsistencyLevel::linearizable && !is_linearizable)
            return failure(Errc::invalid_argument, "choose level",
                           "level linearizable needs replication::Quorum<N, R, W, QuorumMode::linearizable>");
        if (level == ConsistencyLevel::two && N < 2)
            return failure(Errc::invalid_argument, "choose level",
                           "level two needs two replicas, but there is only one");
        return {};
    }
};

} // namespace kvilt::inline KVILT_ABI::replication

namespace kvilt::inline KVILT_ABI::unsafe {

/// Lets a linearizable replication policy use a log that can lose acknowledged writes in a crash or a power failure.
///
/// A linearizable ring normally requires a log that survives a process crash and is synced on every write. Use this
/// wrapper only if the loss is acceptable, for example because the ring's data is never reopened after the process
/// exits.
template <class Replication>
struct volatile_replicas : Replication {
    /// The capabilities of `Replication`, plus a marker that waives the requirement for a durable, synced log.
    static constexpr Capabilities provides = Replication::provides | Capabilities{ext::Trait::volatile_replicas};
};

} // namespace kvilt::inline KVILT_ABI::unsafe

#include <kvilt/detail/core/restore_macros.def>
