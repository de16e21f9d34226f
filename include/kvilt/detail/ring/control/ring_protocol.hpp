// The properties of a ring's policies that the control plane uses.
#pragma once

#include <kvilt/detail/ring/control/replica.hpp>
#include <kvilt/detail/ring/leader/position.hpp>
#include <kvilt/replication/concept.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

struct RingTraits {
    bool has_threads = false, is_on_disk = false, has_tables = false;
    bool has_leader = false, members_can_change = false;
    bool has_deadlines = false, marks_first_ttl = false;
    bool syncs_clock = false; // see rule 1 of ClockKeeper
    bool reads_see_writes = false;
    bool logs_changes = false; // see ChangeLog
    bool may_drop_replicas = false;
    std::size_t copies = 1;
    WritePlan write{}; // both at the standard level
    ReadPlan read{};
    // Set if the ring can be reopened with another replication factor. Returns the initial nodes of a stored layout.
    std::optional<NodeList> (*nodes_of)(std::string_view layout) = nullptr;
    replication::SlowDiskOptions slow_disks{};
    MaintenanceSchedule maintenance{};
};

// Fills an engine that is not a node yet.
class ReplicaCopy {
public:
    virtual ~ReplicaCopy() = default;
    // Takes a cell or a hint under its stored key, and returns whether it has changed the copy. The records of the
    // node itself must come first.
    virtual Result<bool> add(const Record& record, bool is_own) = 0;
    virtual Result<void> flush() = 0;
};

struct ChangedMembers {
    MemberTable table{};
    bool applied = false; // the table includes the requested change
    bool settled = false; // no shards remain to be moved
};

// Operations run on the store's own coordinator, called the front.
class RingProtocol {
public:
    // These two are for the opening of the ring. `time` and `fence_epoch` are the latest that any node has stored.
    virtual void place_initial_shards(std::size_t copies) = 0;
    virtual void start_front(std::uint64_t time, std::uint64_t fence_epoch) = 0;

    // The caller must make the node's metadata durable before other nodes can reach it.
    virtual Result<std::unique_ptr<Replica>> make_replica(NodeId node, std::unique_ptr<NodeEngine> storage) = 0;
    virtual std::unique_ptr<ReplicaCopy> make_copy(NodeEngine& storage, NodeMetadata& metadata) = 0;

    // Raises the front's fence epoch to at least `seen`, and returns it.
    virtual std::uint64_t fence_epoch(std::uint64_t seen = 0) noexcept = 0;
    // See FenceOperation, PurgeOperation, FollowerRepair and MemberTableOperation.
    virtual Result<void> fence(const std::vector<NodeId>& lost) = 0;
    virtual AnyOperation purge(ShardId begin, ShardId end, std::function<void(bool)> hold, std::uint64_t entered,
                               std::uint32_t batch_bytes) = 0;
    virtual AnyOperation repair_followers(NodeId node, bool only_node) = 0;
    virtual Result<ChangedMembers> change_members(const MemberChange& change, std::size_t moves_max,
                                                  const std::vector<NodeId>& lost) = 0;

protected:
    ~RingProtocol() = default;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
