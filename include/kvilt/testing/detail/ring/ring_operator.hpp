// The operator of a simulated ring: rebuilds nodes that have lost their disks, and runs repairs and purges.
// docs/design/testing.md
#pragma once

#include <kvilt/detail/ring/restore/refill.hpp>
#include <kvilt/testing/detail/ring/ring_state.hpp>

#include <algorithm>
#include <memory>
#include <set>
#include <utility>

/// @cond
namespace kvilt::inline KVILT_ABI::testing::sim::detail {

// Runs rebuilds and purges, one at a time. ring::plan_restore() and ring::Refill decide on the steps of a rebuild, as
// in a store. Each operation runs on one of the nodes, and that node may crash before the operation finishes.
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

    // Rebuilds a node that started with an empty disk.
    void rebuild(Node& node, std::uint64_t delay_us = 0) {
        links().after(node.self(), delay_us, [this, &node] {
            const Result<ring::RestorePlan> plan = ring::plan_restore(facts_for(node));
            if (!plan || !take_turn()) return rebuild(node, retry_delay_us);
            begin_with_latest(node);
            if constexpr (Ring::has_leader && Ring::has_member_table)
                if (plan->undoes_moves) return undo_moves_of(node, *plan);
            continue_rebuild(node, std::make_shared<ring::Refill>(node.member(), *plan, Ring::has_leader));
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
                else if (what < 80 || !state_.options.purges || Ring::has_leader)
                    repair(node, other, false);
                else
                    purge(node);
            }
            schedule_maintenance();
        });
    }

    // Delivers the hints that `from` holds for `to`. If `certain` is true, a failed delivery counts as a violation.
    void deliver_hints(Node& from, Node& to, bool certain) {
        launch(from, from.member().deliver_hints_to(to.self()), [this, certain](const ring::Operation& operation) {
            state_.counts.hints_delivered += operation.totals().items;
            if (certain) state_.require_success(operation.result(), "delivering hints without faults");
        });
    }

    void repair(Node& from, Node& to, bool certain) {
        auto repair = Ring::has_leader ? ring::repair_followers<Ring>(from.member().coordinator(), no_node, false)
                                       : from.member().compare_with(to.self(), ring::Exchange::both_ways);
        launch(from, std::move(repair), [this, certain](const ring::Operation& operation) {
            state_.counts.repaired += operation.totals().cells;
            if (certain) state_.require_success(operation.result(), "repairing without faults");
        });
    }

    void purge(Node& node) {
        if (std::exchange(busy_, true)) return;
        using Purge = typename Ring::Purge;
        node.launch(std::make_unique<Purge>(node.member().coordinator()), timeouts(), [this](Purge* operation) {
            busy_ = false;
            if (operation == nullptr) return;
            state_.counts.purges += operation->result().has_value();
            state_.counts.purged_keys += operation->totals().items;
        });
    }

private:
    static constexpr std::uint64_t expire_us = 50'000;

    // Does not call done() if the node crashes.
    static void launch(Node& node, ring::AnyOperation operation, std::function<void(const ring::Operation&)> done) {
        node.launch(std::move(operation), timeouts(), [done](ring::Operation* ended) {
            if (ended != nullptr) done(*ended);
        });
    }

    // The faults never take every copy of a promised write, so the operator accepts the loss of all others.
    ring::RestoreFacts facts_for(const Node& node) const {
        ring::RestoreFacts facts{.placement = state_.latest_placement(),
                                 .has_leader = Ring::has_leader,
                                 .target = node.self(),
                                 .loss = DataLoss::accept};
        for (const Node& each : state_.nodes)
            facts.nodes.push_back({.is_member = state_.is_lost(each) || !state_.is_retired(each),
                                   .is_running = each.is_serving() && !state_.is_out(each),
                                   .files = state_.is_lost(each) ? ring::NodeFiles::missing : ring::NodeFiles::intact});
        facts.nodes.resize(std::max(facts.nodes.size(), facts.placement.nodes()));
        return facts;
    }

    void undo_moves_of(Node& node, const ring::RestorePlan& plan) {
        const ring::MemberChange change = ring::undo_moves_change(node.placement().members(), node.self());
        ring::AnyOperation undo(new typename Ring::ChangeMembers(node.member().coordinator(), change, 0, plan.lost));
        node.launch(std::move(undo), timeouts(), [this, &node, plan](ring::Operation* operation) {
            if (!succeeded(node, operation)) return;
            begin_with_latest(node);
            continue_rebuild(node, std::make_shared<ring::Refill>(node.member(), plan, Ring::has_leader));
        });
    }

    void continue_rebuild(Node& node, const std::shared_ptr<ring::Refill>& refill) {
        Result<ring::AnyOperation> next = refill->next();
        if (!next) return state_.require_success(std::unexpected(next.error()), "rebuilding a node");
        if (*next == nullptr) return finish_rebuild(node);
        node.launch(std::move(*next), timeouts(), [this, &node, refill](ring::Operation* operation) {
            if (succeeded(node, operation)) continue_rebuild(node, refill);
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

    // Catches up a follower that client requests have left behind, at a random time and from a random node.
    void catch_up_later(NodeId follower) {
        if (!lagging_.insert(follower).second) return;
        state_.queue.after(1 + state_.random.below(retry_delay_us), [this, follower] {
            Node& node = state_.nodes[state_.random.below(state_.nodes.size())];
            if (!node.is_serving()) return void(lagging_.erase(follower));
            auto repair = ring::repair_followers<Ring>(node.member().coordinator(), follower, true);
            node.launch(std::move(repair), timeouts(), [this, follower](ring::Operation* operation) {
                lagging_.erase(follower);
                if (operation != nullptr) state_.counts.background_catch_ups += operation->result().has_value();
            });
        });
    }

    Network& links() noexcept { return state_.network.links(); }

    State& state_;
    bool busy_ = false;
    std::set<NodeId> lagging_{}; // followers whose catch-up is scheduled or running
};

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
/// @endcond
