// The control plane of a ring: it opens and closes the nodes, repairs them, and changes the members.
// docs/design/ring_control_plane.md
//
// It sees the policies only through NodeEngine, EngineFactory, PlacementBase, Replica and RingProtocol. Its parts are
// included by the .ipp file alone, so a program that links kvilt::compiled does not even parse them.
#pragma once

#include <kvilt/detail/ring/control/ring_core.hpp>
#include <kvilt/detail/ring/open/engine_factory.hpp>
#include <kvilt/detail/ring/open/ring_directory.hpp>
#include <kvilt/ring/reports.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

class NodeOpener;

// Thread-safe under threads::Many.
class ControlPlane {
public:
    KVILT_DECL ControlPlane(const RingTraits& traits, std::unique_ptr<EngineFactory> engines,
                            const std::string& directory, const Environment& environment);
    // Stops a ring that was not closed. The arguments of open() must still exist.
    KVILT_DECL ~ControlPlane();

    // Call these two once, in this order. The first may change the nodes from which the placement is computed.
    KVILT_DECL Result<void> open_directory(NodeList& listed);
    KVILT_DECL Result<void> open(RingCore& ring, RingProtocol& protocol);
    KVILT_DECL Result<void> close();

    // ---- For requests

    KVILT_DECL const RingDirectory& root() const noexcept;
    // Call this before the first write with a deadline: see TtlState.
    KVILT_DECL void enable_ttls();
    KVILT_DECL void before_write(Deadline deadline); // see ClockKeeper
    KVILT_DECL void before_backup();                 // likewise
    // For writes that produce a long vector clock. Only one call in 1,024 runs a purge, because the clock may be
    // impossible to shorten.
    KVILT_DECL bool prune();
    // For an erase that has found no room. Purges a batch of tombstones, and returns whether there were any.
    KVILT_DECL bool purge_for_room();
    // Gives each chosen node all writes for it that the other chosen nodes hold, or at least those to `key`.
    // Requires operator_mutex().
    KVILT_DECL Result<void> reconcile(detail::FunctionRef<bool(NodeId)> is_chosen, std::optional<Bytes> key);
    // Calls act() for each running node, and returns the first error. A node with a quarantined disk counts as down.
    KVILT_DECL Result<void> each_engine(detail::FunctionRef<Result<void>(NodeEngine&)> act) const;
    // Also brings back nodes that missed a membership change because they could not write.
    KVILT_DECL Result<void> resume();
    KVILT_DECL Result<std::uint64_t> verify() const;

    // ---- See ClusterAdmin and FaultInjection

    KVILT_DECL std::vector<NodeStatus> nodes() const;
    KVILT_DECL std::vector<HealthProblem> health() const;
    KVILT_DECL Result<std::vector<PeerView>> view(NodeId observer) const;
    KVILT_DECL Result<void> stop(NodeId node);
    KVILT_DECL Result<void> crash(NodeId node);
    KVILT_DECL Result<void> start(NodeId node);
    KVILT_DECL Result<RebuildReport> rebuild(const std::vector<NodeId>& nodes, DataLoss loss);
    KVILT_DECL Result<RepairReport> repair();
    KVILT_DECL Result<std::uint64_t> scrub();
    KVILT_DECL Result<std::uint64_t> differences();
    KVILT_DECL MaintainReport maintain(const MaintainOptions& options);
    KVILT_DECL Result<void> maintain_every(Duration interval, const MaintainOptions& options);
    KVILT_DECL Result<MoveReport> join(const NodeSpec& spec, const MoveProgress& progress);
    KVILT_DECL Result<MoveReport> remove(NodeId node, DataLoss loss, const MoveProgress& progress);
    KVILT_DECL Result<RebuildReport> replace(NodeId node, const NodeSpec& spec, DataLoss loss);
    KVILT_DECL Result<MoveReport> change(const MemberChange& change, const MoveProgress& progress);

private:
    struct Parts;

    std::unique_ptr<NodeOpener> opener_; // holds the lock of the store's directory
    RingCore* ring_ = nullptr;
    std::unique_ptr<Parts> parts_;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/ring/maintenance/control_plane.ipp>
#endif
