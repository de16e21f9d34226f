// A running node, as the control plane sees it. Member implements it.
#pragma once

#include <kvilt/detail/ring/control/replica_state.hpp>
#include <kvilt/detail/ring/node/change_log.hpp>
#include <kvilt/detail/ring/node/node_metadata.hpp>
#include <kvilt/detail/ring/placement/shard_placement.hpp>
#include <kvilt/detail/ring/protocol/operation.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// The direction in which anti-entropy copies the cells that differ.
enum class Exchange : std::uint8_t { both_ways, receive_only, compare_only };

using AnyOperation = std::unique_ptr<Operation>;

// Thread-safe under threads::Many. An operation must not run after its replica has been destroyed.
class Replica {
public:
    explicit Replica(std::unique_ptr<NodeEngine> storage) : storage_(std::move(storage)), metadata_(*storage_) {}
    virtual ~Replica() = default;

    NodeEngine& storage() const noexcept { return *storage_; }
    NodeMetadata& metadata() noexcept { return metadata_; }

    // These never wait for the disk.
    virtual NodeCounters counters() const noexcept = 0;
    virtual bool can_write() const noexcept = 0;
    virtual bool has_long_stamps() const noexcept = 0; // in its hints
    // Whether the node has recorded the current member table. If not, it rejects all requests.
    virtual bool knows_members() const noexcept = 0;
    // The moves whose data the node still lacks.
    virtual std::span<const ShardMove> incoming_moves() const noexcept = 0;

    // With leaders: see GroupParticipant. is_torn() requires that no request can reach the node.
    virtual std::vector<GroupId> groups_behind() const = 0;
    virtual bool is_torn() const = 0;
    virtual Result<bool> drop_old_tombstones() = 0; // see ReplicaStore

    // See FenceOperation, which begins the epoch after fence_epoch().
    virtual std::uint64_t fence_epoch() const noexcept = 0;
    virtual AnyOperation fence(const std::vector<NodeId>& lost) = 0;
    virtual Result<void> enter_fence_epoch(std::uint64_t fence_epoch) = 0;

    // Anti-entropy for one shard, or for all that the two nodes share.
    virtual AnyOperation compare_with(NodeId peer, Exchange exchange, std::optional<ShardId> only = {}) = 0;
    virtual AnyOperation exchange_with(NodeId peer, std::vector<RepairKey> sent, std::vector<RepairKey> requested) = 0;
    // Copies a shard of which the node has no cell, before other nodes can reach it.
    virtual AnyOperation fill_from(NodeId peer, ShardId shard) = 0;
    virtual ChangeLog& change_log() noexcept = 0;
    virtual AnyOperation deliver_hints_to(NodeId peer) = 0;
    virtual Result<void> give_up_hints(NodeId peer, detail::FunctionRef<Result<void>(Bytes)> store) = 0; // see Hints
    // With leaders, fetches everything that the node lacks, before other nodes can reach it. The nodes in `lost` have
    // also lost their disks.
    virtual AnyOperation fetch_from_leaders(const std::vector<NodeId>& lost) = 0;
    // Without leaders, joins a cell of another node with the stored one, or with the hint for `hint_for`. Does not
    // sync. Returns whether the node's own data has changed.
    virtual Result<bool> merge(ShardId shard, Bytes key, const Cell& cell, NodeId hint_for = no_node) = 0;
    // Like merge(), for a payload of cells, which become as durable as a client's writes.
    virtual Result<void> merge_all(Bytes cells) = 0;
    // Calls store() with a payload of some cells without their expired values, which it must merge into this node.
    // Returns false if no deadline has passed.
    virtual Result<bool> take_expired(Deadline now, detail::FunctionRef<Result<void>(Bytes)> store) = 0;

    // See MemberTableOperation and NodeMembers. If `replicas_agree`, one source for each shard is enough.
    virtual Result<void> copy_incoming_shards(RepairTotals& totals, bool replicas_agree) = 0;
    virtual Result<void> catch_up_with_members() = 0;
    virtual Result<void> erase_given_up() = 0;

    // Closes the node cleanly; no other call may follow.
    virtual Result<void> close() = 0;

protected:
    std::unique_ptr<NodeEngine> storage_;
    NodeMetadata metadata_;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
