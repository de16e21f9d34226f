// The operator of a simulated ring: rebuilds nodes that have lost their disks, and runs repairs and purges.
// docs/design/testing.md
#pragma once

#include <kvilt/detail/ring/operations/fence_operation.hpp>
#include <kvilt/testing/detail/ring/ring_state.hpp>

#include <algorithm>
#include <memory>
#include <set>
#include <utility>

/// @cond
namespace kvilt::inline KVILT_ABI::testing::sim::detail {

// Runs rebuilds and purges, one at a time. Each operation runs on one of the nodes, and that node may crash before the
// operation finishes.
template <class Ring>
class RingOperator {
public:
    using State = RingState<Ring>;
    using Node = typename State::Node;
    using Timeouts = typename State::Timeouts;

    explicit RingOperator(State& state) : state_(state) {
        state_.lag_observer.on_lagging = [this](NodeId follower) { catch_up_later(follower); };
    }

    static constexpr std::uint64_t retry_delay_us = 5'000;

    bool is_busy() const noexcept { return busy_; }
    // Returns false if another operation is running. After a successful call, the caller must call end_turn().
    bool take_turn() noexcept { return !std::exchange(busy_, true); }
    void end_turn() noexcept { busy_ = false; }

    static Timeouts timeouts() { return {.hedge_us = 0, .retry_us = expire_us, .expire_us = expire_us}; }

    // ---- rebuilds

    // Rebuilds a node that started with an empty disk. Rebuilds run one at a time, and only while all nodes with intact
    // disks are up.
    void rebuild(Node& node, std::uint64_t delay_us = 0) {
        links().after(node.self(), delay_us, [this, &node] {
            for (Node& other : state_.nodes)
                if (busy_ || (&other != &node && !other.is_serving() && !state_.is_out(other)))
                    return rebuild(node, retry_delay_us);
            busy_ = true;
            begin_with_latest(node);
            if constexpr (Ring::has_leader && Ring::has_member_table)
                if (node.placement().is_moving() && node.placement().is_member(node.self())) return undo_moves_of(node);
            fence(node);
        });
    }

    // ---- maintenance, which also runs during faults

    void schedule_maintenance() {
        state_.queue.after(1 + state_.random.below(2 * to_us(state_.options.maintenance_interval)), [this] {
            if (state_.stopping) return;
            Node& node = state_.nodes[state_.random.below(state_.nodes.size())];
            Node& other = state_.nodes[state_.random.below(state_.nodes.size())];
            const std::uint64_t what = state_.random.below(100);
            if (node.is_serving() && &node != &other) {
                if (what < 35)
                    deliver_hints(node, other, false);
                else if (what < 80 || !state_.options.purges)
                    repair(node, other, false);
                else
                    purge(node);
            }
            schedule_maintenance();
        });
    }

    // Delivers the hints that `from` holds for `to`. If `certain` is true, a failed delivery counts as a violation.
    void deliver_hints(Node& from, Node& to, bool certain) {
        using DeliverHints = typename Ring::DeliverHints;
        from.launch(std::unique_ptr<DeliverHints>(new DeliverHints(from.member().deliver_hints_to(to.self()))),
                    timeouts(), [this, certain](DeliverHints* operation) {
                        if (operation == nullptr) return;
                        state_.counts.hints_delivered += operation->hints_delivered();
                        if (certain) state_.require_success(operation->result(), "delivering hints without faults");
                    });
    }

    void repair(Node& from, Node& to, bool certain) {
        if constexpr (Ring::has_leader)
            repair_followers(from, certain);
        else
            repair_pair(from, to, certain);
    }

    void purge(Node& node) {
        if (std::exchange(busy_, true)) return;
        using Purge = typename Ring::Purge;
        node.launch(std::make_unique<Purge>(node.member().coordinator()), timeouts(), [this](Purge* operation) {
            busy_ = false;
            if (operation == nullptr) return;
            state_.counts.purges += operation->result().has_value();
            state_.counts.purged_keys += operation->purged_keys();
        });
    }

private:
    static constexpr std::uint64_t expire_us = 50'000;

    // Mirrors the behavior of ring::Rebuild.
    void undo_moves_of(Node& node) {
        using ChangeMembers = typename Ring::ChangeMembers;
        const NodeSpec spec = node.placement().members().members[node.self().number].spec;
        const ring::MemberChange change{ring::MemberChange::Kind::replace, node.self(), spec};
        node.launch(std::make_unique<ChangeMembers>(node.member().coordinator(), change, 0, state_.lost_besides(node)),
                    timeouts(), [this, &node](ChangeMembers* operation) {
                        if (!succeeded(node, operation)) return;
                        begin_with_latest(node);
                        fence(node);
                    });
    }

    void fence(Node& node) {
        using Fence = ring::FenceOperation<typename Ring::CoordinatorBase>;
        node.launch(std::make_unique<Fence>(node.member().coordinator(), state_.lost_besides(node)), timeouts(),
                    [this, &node](Fence* fence) {
                        if (!succeeded(node, fence)) return;
                        state_.require_success(node.enter_fence_epoch(fence->new_fence_epoch()),
                                               "entering a fence epoch");
                        if constexpr (Ring::has_leader)
                            rebuild_from_leaders(node);
                        else
                            rebuild_from(node, 0);
                    });
    }

    // Brings the node's placement and fence epoch up to date, because the membership may have changed since the node
    // started with its empty disk.
    void begin_with_latest(Node& node) {
        const typename Ring::Placement& latest = state_.latest_placement();
        if (latest.placement_version() > node.placement().placement_version()) {
            node.crash(CrashChoice::everything());
            state_.require_success(node.begin(false, &latest), "starting a node with an empty disk");
        }
        std::uint64_t fence_epoch = 0;
        for (Node& other : state_.nodes)
            if (other.is_serving()) fence_epoch = std::max(fence_epoch, other.member().metadata().fence_epoch());
        state_.require_success(node.enter_fence_epoch(fence_epoch), "entering a fence epoch");
    }

    void rebuild_from_leaders(Node& node) {
        using RepairFollowers = typename Ring::RepairFollowers;
        node.launch(
            std::unique_ptr<RepairFollowers>(new RepairFollowers(node.member().gather(state_.lost_besides(node)))),
            timeouts(), [this, &node](RepairFollowers* repair_followers) {
                if (succeeded(node, repair_followers)) finish_rebuild(node);
            });
    }

    void rebuild_from(Node& node, std::uint32_t other) {
        while (other < state_.nodes.size() && (NodeId{other} == node.self() || state_.is_out(state_.nodes[other])))
            ++other;
        if (other >= state_.nodes.size()) return finish_rebuild(node);
        using Repair = typename Ring::Repair;
        node.launch(std::unique_ptr<Repair>(new Repair(node.member().repair_with(NodeId{other}))), timeouts(),
                    [this, &node, other](Repair* repair) {
                        if (succeeded(node, repair)) rebuild_from(node, other + 1);
                    });
    }

    void finish_rebuild(Node& node) {
        busy_ = false;
        state_.set_lost(node, false);
        state_.require_success(node.finish_rebuild(), "completing a rebuild");
    }

    // Schedules a retry if the operation failed, unless the node has crashed.
    bool succeeded(Node& node, const ring::Operation* operation) {
        if (operation != nullptr && operation->result()) return true;
        busy_ = false;
        if (operation != nullptr) rebuild(node, retry_delay_us);
        return false;
    }

    void repair_pair(Node& from, Node& to, bool certain) {
        using Repair = typename Ring::Repair;
        from.launch(std::unique_ptr<Repair>(new Repair(from.member().repair_with(to.self()))), timeouts(),
                    [this, certain](Repair* operation) {
                        if (operation == nullptr) return;
                        state_.counts.repaired += operation->received() + operation->sent();
                        if (certain) state_.require_success(operation->result(), "repairing two nodes without faults");
                    });
    }

    void repair_followers(Node& node, bool certain) {
        using RepairFollowers = typename Ring::RepairFollowers;
        node.launch(std::make_unique<RepairFollowers>(node.member().coordinator()), timeouts(),
                    [this, certain](RepairFollowers* operation) {
                        if (operation == nullptr) return;
                        state_.counts.repaired += operation->cells_sent();
                        if (certain) state_.require_success(operation->result(), "repairing followers without faults");
                    });
    }

    // Mirrors the repair scheduler of a store, which catches up the followers that client requests have left behind.
    void catch_up_later([[maybe_unused]] NodeId follower) {
        if constexpr (Ring::has_leader) {
            if (!lagging_.insert(follower).second) return;
            state_.queue.after(1 + state_.random.below(retry_delay_us), [this, follower] {
                Node& node = state_.nodes[state_.random.below(state_.nodes.size())];
                if (!node.is_serving()) return void(lagging_.erase(follower));
                using RepairFollowers = typename Ring::RepairFollowers;
                std::unique_ptr<RepairFollowers> repair(
                    new RepairFollowers(node.member().coordinator(), follower, {}, {}, 0));
                repair->only_catch_up_node();
                node.launch(std::move(repair), timeouts(), [this, follower](RepairFollowers* operation) {
                    lagging_.erase(follower);
                    if (operation != nullptr) state_.counts.background_catch_ups += operation->result().has_value();
                });
            });
        }
    }

    Network& links() noexcept { return state_.network.links(); }

    State& state_;
    bool busy_ = false;
    std::set<NodeId> lagging_{}; // followers whose catch-up is scheduled or running
};

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
/// @endcond
