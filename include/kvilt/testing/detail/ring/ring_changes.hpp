// Applies membership changes to a simulated ring, concurrently with clients and faults. See docs/design/testing.md.
#pragma once

#include <kvilt/testing/detail/ring/ring_operator.hpp>

#include <algorithm>
#include <deque>
#include <functional>
#include <memory>
#include <utility>

/// @cond
namespace kvilt::inline KVILT_ABI::testing::sim::detail {

// An operator that applies membership changes one at a time. Each step runs on one of the nodes, and another node takes
// over if that node crashes or times out. Requires a ring with dynamic membership.
template <class Ring>
class RingChanges {
public:
    using State = RingState<Ring>;
    using Node = typename State::Node;
    using MemberChange = ring::MemberChange;

    // This object calls start(Node&) to start a new node, and rebuild(Node&) to start a replaced node with an empty
    // disk.
    RingChanges(State& state, RingOperator<Ring>& others, std::function<void(Node&)> start,
                std::function<void(Node&)> rebuild)
        : state_(state), operator_(others), start_(std::move(start)), rebuild_(std::move(rebuild)) {}

    // Starts the change, unless it is currently impossible.
    void begin(const Fault& step) {
        const NodeSpec spec{.capacity = static_cast<double>(std::max<std::int64_t>(1, step.amount))};
        if (step.kind == Fault::Kind::join) {
            if (state_.nodes.size() == state_.model.nodes()) return;
            Node& added = state_.add_node();
            start_(added);
            return request({.kind = MemberChange::Kind::join, .node = added.self(), .spec = spec});
        }
        const std::string key = RingClients<Ring>::key_of(static_cast<std::uint64_t>(step.amount));
        if (step.kind == Fault::Kind::split_shard) return request({.kind = MemberChange::Kind::split, .keys = {key}});
        if (step.node.number >= state_.nodes.size()) return;
        Node& node = state_.nodes[step.node.number];
        if (state_.is_retired(node) || !state_.latest_placement().is_member(node.self())) return;
        if (step.kind == Fault::Kind::set_capacity)
            return request({.kind = MemberChange::Kind::specify, .node = node.self(), .spec = spec});
        if (step.kind == Fault::Kind::leave) return request({.kind = MemberChange::Kind::leave, .node = node.self()});
        if (step.kind == Fault::Kind::move_shard) return move_shard_of(key, node.self());
        const bool other_is_dead = std::any_of(changes_.begin(), changes_.end(), [](const MemberChange& each) {
            return each.kind == MemberChange::Kind::remove || each.kind == MemberChange::Kind::replace;
        });
        // Kill only one node at a time, because two dead nodes would block each other's removal.
        if (other_is_dead || state_.is_lost(node) || !state_.can_lose_disk_of(node)) return;
        ++state_.counts.crashes;
        state_.retire(node, true);
        state_.network.links().crash(node.self());
        if (node.is_running()) node.crash(CrashChoice::seeded(state_.random.next(), 50));
        const bool comes_back = step.kind == Fault::Kind::replace;
        request({.kind = comes_back ? MemberChange::Kind::replace : MemberChange::Kind::remove,
                 .node = node.self(),
                 .spec = {.directory = "another"}});
    }

    // Starts changing the replication factor to `Ring::Replication::replication_factor`. Each added replica is first
    // assigned to a placeholder node, which never runs and counts as lost.
    void begin_to_change_copies() {
        const NodeId fresh{static_cast<std::uint32_t>(state_.nodes.size())};
        for (std::size_t added = state_.new_copies(); added != 0; --added) state_.retire(state_.add_node(), true);
        request({.kind = MemberChange::Kind::copies, .node = fresh, .copies = Ring::Replication::replication_factor});
    }
    // Whether every requested change has begun, which means that all nodes know which shards will move.
    bool has_begun_all() const noexcept { return changes_.empty(); }

    // Call this once all faults have ended and the event queue is empty. Returns an error if a change did not complete.
    Result<void> finish() {
        if (!settled_ || scheduled_)
            return failure(Errc::outcome_unknown, "change members", "a membership change did not complete");
        for (Node& node : state_.nodes)
            if (node.is_serving()) KVILT_TRY(node.member().erase_given_up());
        return {};
    }

private:
    using ChangeMembers = typename Ring::ChangeMembers;
    using Receive = typename Node::Member::ReceiveShards;

    static constexpr std::uint64_t pause_us = 1'000;
    static constexpr std::uint64_t retry_delay_us = RingOperator<Ring>::retry_delay_us;
    static constexpr std::uint64_t expire_us = 25'000;

    void move_shard_of(const std::string& key, NodeId to) {
        const auto& placement = state_.latest_placement();
        const ShardId shard = placement.shard_of(key);
        const auto replicas = placement.replicas(shard);
        const NodeId from = replicas[state_.random.below(replicas.size())];
        request({.kind = MemberChange::Kind::move, .node = to, .moves = {{shard, from, to}}});
    }

    // Queues a change. Removals and replacements go to the front, because a dead node blocks all other changes.
    void request(const MemberChange& change) {
        if (change.kind == MemberChange::Kind::remove || change.kind == MemberChange::Kind::replace)
            changes_.push_front(change);
        else
            changes_.push_back(change);
        settled_ = false;
        schedule(pause_us);
    }

    void schedule(std::uint64_t delay_us) {
        if (std::exchange(scheduled_, true)) return;
        state_.queue.after(1 + state_.random.below(delay_us), [this] {
            scheduled_ = false;
            if (state_.options.before_member_step) state_.options.before_member_step(state_);
            const bool receives = receive_shards();
            deliver_hints_of_leaving();
            if (settled_) return;
            // A step starts a new fence epoch, which interrupts any shard transfers in progress. The step is therefore
            // usually postponed while transfers are running.
            if (receives && state_.random.below(20) != 0) return schedule(pause_us);
            if (state_.must_rebuild() && state_.random.below(4) != 0) return schedule(retry_delay_us);
            change_members();
        });
    }

    // Runs the next step on one of the nodes.
    void change_members() {
        Node* const via = any_member();
        if (via == nullptr || !operator_.take_turn()) return schedule(retry_delay_us);
        const std::size_t moves_max = 1 + state_.random.below(state_.options.moves_max);
        const MemberChange change = changes_.empty() ? MemberChange{} : changes_.front();
        via->launch(std::make_unique<ChangeMembers>(via->member().coordinator(), change, moves_max),
                    {.hedge_us = 0, .retry_us = expire_us, .expire_us = expire_us},
                    [this, change](ChangeMembers* operation) {
                        operator_.end_turn();
                        if (operation != nullptr) finish_step(*operation, change);
                        schedule(operation != nullptr && operation->result() ? pause_us : retry_delay_us);
                    });
    }

    void finish_step(const ChangeMembers& operation, const MemberChange& change) {
        if (!operation.result()) {
            if (operation.result().error() == Errc::invalid_argument) refuse(change);
            return;
        }
        table_ = operation.table();
        if (table_.version == table_.moves_version) state_.counts.moved_shards += table_.moves.size();
        if (operation.applied()) finish(change);
        settled_ = operation.settled() && changes_.empty();
        retire_gone();
    }

    // Handles a change that the ring rejected. A removal is rejected if it would leave too few nodes, in which case the
    // node is restarted. A replacement is rejected if the node has already handed over all of its shards, in which case
    // the node is removed.
    void refuse(const MemberChange& change) {
        forget(change);
        if (change.kind == MemberChange::Kind::replace)
            return request({.kind = MemberChange::Kind::remove, .node = change.node});
        if (change.kind != MemberChange::Kind::remove) return;
        Node& node = state_.nodes[change.node.number];
        state_.revive(node);
        state_.power_lost(node);
    }

    void finish(const MemberChange& change) {
        state_.counts.joins += change.kind == MemberChange::Kind::join;
        state_.counts.leaves += change.kind == MemberChange::Kind::leave;
        state_.counts.removals += change.kind == MemberChange::Kind::remove;
        state_.counts.splits += change.kind == MemberChange::Kind::split;
        state_.counts.replacements += change.kind == MemberChange::Kind::replace;
        forget(change);
        if (change.kind != MemberChange::Kind::replace) return;
        Node& node = state_.nodes[change.node.number];
        state_.revive(node);
        rebuild_(node);
    }
    void forget(const MemberChange& change) {
        std::erase_if(changes_, [&](const MemberChange& each) {
            return each.kind == change.kind && each.node == change.node && each.keys == change.keys &&
                   each.moves == change.moves;
        });
    }

    // ---- nodes that leave

    // A node that leaves must deliver its hints: they may be the only copies of acknowledged writes.
    void deliver_hints_of_leaving() {
        for (std::uint32_t number = 0; number < table_.members.size(); ++number) {
            Node& node = state_.nodes[number];
            if (table_.members[number].state != ring::MemberState::leaving || !node.is_serving()) continue;
            if (node.member().hints().count() == 0) continue;
            for (Node& to : state_.nodes)
                if (&to != &node && !state_.is_retired(to)) operator_.deliver_hints(node, to, false);
        }
    }

    // Stops the nodes that are no longer members. A dead node counts as a lost replica until it is retired here.
    void retire_gone() {
        for (std::uint32_t number = 0; number < table_.members.size(); ++number) {
            if (table_.members[number].state != ring::MemberState::gone) continue;
            Node& node = state_.nodes[number];
            if (!state_.is_retired(node)) {
                if (node.is_serving() && node.member().hints().count() != 0)
                    state_.require_success(failure(Errc::outcome_unknown, "leave", "undelivered hints remain"),
                                           "stopping a node");
                state_.network.links().crash(node.self());
                if (node.is_running()) node.crash(CrashChoice::everything());
            }
            state_.retire(node, false);
        }
    }

    // ---- shards that move

    // Makes every node fetch the shard data that it is missing. Returns whether any node was missing data.
    bool receive_shards() {
        bool receives = false;
        receiving_.resize(state_.nodes.size());
        for (Node& node : state_.nodes) {
            const std::size_t number = node.self().number;
            if (!node.is_serving() || !node.member().receives_shards()) continue;
            receives = true;
            if (receiving_[number]) continue;
            receiving_[number] = true;
            node.launch(std::unique_ptr<Receive>(new Receive(node.member().receive_shards())), operator_.timeouts(),
                        [this, &node, number](Receive* operation) {
                            receiving_[number] = false;
                            if (operation != nullptr && operation->result())
                                require_if_disk_works(node, node.member().finish_receiving(*operation),
                                                      "completing the move of a shard");
                        });
        }
        Node& node = state_.nodes[state_.random.below(state_.nodes.size())];
        if (node.is_serving())
            require_if_disk_works(node, node.member().erase_given_up(), "erasing a shard that has moved");
        return receives;
    }

    void require_if_disk_works(const Node& node, const Result<void>& result, const char* what) {
        if (!node.has_disk_errors()) state_.require_success(result, what);
    }

    Node* any_member() {
        const std::size_t first = state_.random.below(state_.nodes.size());
        for (std::size_t n = 0; n < state_.nodes.size(); ++n) {
            Node& node = state_.nodes[(first + n) % state_.nodes.size()];
            if (node.is_serving() && !state_.is_retired(node) && node.placement().is_member(node.self())) return &node;
        }
        return nullptr;
    }

    State& state_;
    RingOperator<Ring>& operator_;
    std::function<void(Node&)> start_;
    std::function<void(Node&)> rebuild_;
    std::deque<MemberChange> changes_{}; // pending changes
    ring::MemberTable table_{};          // the result of the last successful step
    std::vector<bool> receiving_{};
    bool scheduled_ = false;
    bool settled_ = true;
};

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
/// @endcond
