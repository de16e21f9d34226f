// A snapshot of one replica group, which is pinned on each of its replicas.
// docs/design/ring_commits.md
#pragma once

#include <kvilt/detail/ring/leader/replica_pin.hpp>
#include <kvilt/detail/ring/member/ring_nodes.hpp>
#include <kvilt/detail/ring/protocol/operation.hpp>

#include <array>
#include <memory>

namespace kvilt::inline KVILT_ABI::detail::ring {

// All pins stand for the same position, so any of them can serve a read, and the snapshot survives the loss of a node.
// Reads go straight to a node's engine, because they need no agreement. Thread-safe once it has been taken.
template <class Ring>
class GroupSnapshot {
public:
    using Store = ReplicaStore<typename Ring::P>;
    using Read = detail::FunctionRef<Result<void>(const Store&, const typename Store::Snapshot&)>;

    // Returns null if the node does not lead the shard's group, or is waiting for its disk. The result includes every
    // acknowledged write, and no write that can still be lost, only once a majority has confirmed position(). The
    // caller must hold a gate pass.
    static std::shared_ptr<GroupSnapshot> take(const RingNodes<Ring>& nodes, ShardId shard, NodeId leader) {
        auto taken = std::make_shared<GroupSnapshot>();
        taken->group_ = nodes.placement().group_of(shard);
        taken->groups_ = nodes.placement().end_group();
        const auto pin_followers = [&](Position at) {
            taken->position_ = at;
            for (const NodeId replica : nodes.placement().replicas(shard))
                if (replica != leader && nodes.liveness(replica) == Liveness::alive)
                    taken->with_next_pin(nodes.slot(replica), shard, [&](auto& group, Pin& pin) {
                        group.pin_at(at, std::shared_ptr<Pin>(taken, &pin));
                    });
        };
        const detail::NoWait no_wait(false);
        taken->with_next_pin(nodes.slot(leader), shard,
                             [&](auto& group, Pin& pin) { group.pin_as_leader(pin, pin_followers); });
        return taken->replicas_.front().pin.is_set() ? std::move(taken) : nullptr;
    }

    GroupId group() const noexcept { return group_; }
    Position position() const noexcept { return position_; }

    // Returns whether the snapshot has the shard, even if its group has split off since. Requires a gate pass.
    bool covers(const typename Ring::Placement& placement, ShardId shard) const noexcept {
        GroupId group = placement.group_of(shard);
        while (group >= groups_) group = placement.parent_group(group);
        return group == group_;
    }

    // Calls read() on one replica after another until it succeeds, with suspects last. Requires a gate pass.
    Result<void> read(const RingNodes<Ring>& nodes, Read read) const {
        std::optional<Error> error;
        for (const Liveness wanted : {Liveness::alive, Liveness::suspect})
            for (const Replica& replica : replicas_) {
                if (!replica.pin.is_set() || replica.slot->liveness() != wanted) continue;
                ReplicaRead operation(replica, read);
                const Result<void>& done = nodes.run(operation, ClientRequest::Kind::read);
                if (done) return {};
                replica.slot->report()->on_error(done.error());
                if (!error) error = done.error();
            }
        return with_ring_advice<void>(error ? std::unexpected(std::move(*error)) : lost());
    }

private:
    using Pin = ReplicaPin<engine::EngineOf<typename Ring::P>>;

    struct Replica {
        NodeSlot<Ring>* slot = nullptr;
        Pin pin{};
    };

    // As a client's request, the read has a hung disk quarantined instead of waiting for it.
    class ReplicaRead final : public Operation {
    public:
        ReplicaRead(const Replica& replica, Read read) : Operation(0), replica_(replica), read_(read) {}
        void start() override {
            replica_.slot->with([&](Member<Ring>& member) {
                if (replica_.pin.is_set()) finish(read_(member.replica_store(), replica_.pin.snapshot()));
            });
            if (!done()) finish(lost());
        }
        void reply(const Message&) override {}
        void expire() override {}

    private:
        const Replica& replica_;
        Read read_;
    };

    [[KVILT_COLD]] static std::unexpected<Error> lost() {
        return failure(Errc::unavailable, "read snapshot",
                       "every node that held this snapshot has stopped since: take a new snapshot, or run the scan or "
                       "transaction again");
    }

    template <class Act>
    void with_next_pin(NodeSlot<Ring>& slot, ShardId shard, Act act) {
        if (used_ == replicas_.size()) return;
        slot.with([&](Member<Ring>& member) {
            auto* const group = member.serving_group(shard);
            if (group == nullptr) return;
            Replica& replica = replicas_[used_++];
            replica.slot = &slot;
            replica.pin.belong_to(slot.pins());
            act(*group, replica.pin);
        });
    }

    GroupId group_ = 0;
    GroupId groups_ = 0; // the end of the group ids at the time of the snapshot
    Position position_{};
    std::array<Replica, Ring::Replication::replication_factor> replicas_{}; // the leader comes first
    std::size_t used_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
