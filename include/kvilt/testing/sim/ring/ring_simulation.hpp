// Simulates a whole ring in virtual time: its nodes, faults and maintenance, and the healing at the end.
// docs/design/testing.md
#pragma once

#include <kvilt/testing/sim/nemesis.hpp>
#include <kvilt/testing/sim/ring/ring_changes.hpp>
#include <kvilt/testing/sim/swim_nodes.hpp>

#include <algorithm>
#include <deque>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::sim {

// Each object runs once. For one thread.
template <class Ring>
class RingSimulation {
public:
    using Node = RingNode<Ring>;
    using Member = cluster::Member<Ring>;
    using Clients = RingClients<Ring>;

    explicit RingSimulation(const RingOptions<Ring>& options)
        : state_(options, [this](Node& node) { lose_power(node); }),
          clients_(options.clients, options.seed, state_.queue, state_.nodes),
          changes_(
              state_, operator_, [this](Node& node) { join(node); }, [this](Node& node) { replace(node); }),
          clocks_off_us_(state_.model.nodes()) {}
    ~RingSimulation() {
        for (Node& node : state_.nodes)
            if (node.is_running()) node.crash(CrashChoice::everything()); // ends operations that use members
    }

    // Runs until all faults and clients are done. Returns an unexpected failure, or an empty string.
    const std::string& run() {
        const RingOptions<Ring>& options = state_.options;
        for (Node& node : state_.nodes) {
            set_first_clock(node);
            state_.require_success(node.begin(true), "starting a node");
        }
        if constexpr (Ring::has_member_table)
            if (options.previous_replication_factor != 0) change_copies();
        for (const FaultStep& step : steps_of(options.faults)) {
            ++steps_left_;
            state_.queue.at(step.time_us, [this, step] { apply_step(step); });
        }
        clients_.begin(options.steps ? *options.steps : steps_of(options.clients));
        if (to_us(options.maintenance_interval) != 0) operator_.schedule_maintenance();
        if (to_us(options.heartbeat_interval) != 0)
            for (Node& node : state_.nodes) begin_heartbeats(node);
        if (options.gossip) begin_gossip();
        for (std::size_t flip = 0; flip < options.bit_flips; ++flip)
            state_.queue.at((flip + 1) * to_us(options.bit_flip_interval),
                            [this] { flip_a_bit(state_.nodes[state_.random.below(state_.nodes.size())]); });
        while (state_.violation.empty() && (steps_left_ != 0 || !clients_.done()) && state_.queue.run_one()) {
        }
        state_.stopping = true;
        if (gossip_) gossip_->stop();
        return state_.violation;
    }

    // Ends all faults and starts all nodes. Then each node delivers its hints, and every two nodes repair once.
    const std::string& heal() {
        if (!state_.violation.empty()) return state_.violation;
        NetworkModel& model = state_.model;
        model.heal_all();
        for (std::uint32_t from = 0; from < model.nodes(); ++from)
            for (std::uint32_t to = 0; to < model.nodes(); ++to)
                if (from != to) model.link(NodeId{from}, NodeId{to}) = {.tail_ppm = 0};
        for (Node& node : state_.nodes) {
            node.stop_faults();
            state_.network.links().wake(node.self());
            if (!node.is_running() && !state_.is_retired(node)) restart(node);
        }
        run_until_idle();
        if constexpr (Ring::has_member_table)
            state_.require_success(changes_.finish(), "changing members without faults");
        for (const bool certain : {false, true}) // the first refusal may tell a node about a fence
            each_pair([&](Node& from, Node& to) {
                operator_.deliver_hints(from, to, certain);
                run_until_idle();
            });
        for (const bool certain : {false, true})
            each_pair([&](Node& from, Node& to) {
                if (from.self() < to.self() || !certain) operator_.repair(from, to, certain);
                run_until_idle();
            });
        for (std::uint64_t key = 0; key < state_.options.clients.keys && state_.violation.empty(); ++key)
            for (Node& node : state_.nodes) {
                if (state_.is_retired(node)) continue;
                clients_.read(Clients::key_of(key), node);
                run_until_idle();
            }
        return state_.violation;
    }

    std::deque<Node>& nodes() noexcept { return state_.nodes; }
    const typename Ring::Placement& placement() const { return state_.latest_placement(); }
    bool is_retired(const Node& node) const { return state_.is_retired(node); }
    const Clients& clients() const noexcept { return clients_; }
    const Faults& faults() const noexcept { return state_.options.faults; }
    const RingOptions<Ring>& options() const noexcept { return state_.options; }
    RingNetwork& network() noexcept { return state_.network; }
    EventQueue& queue() noexcept { return state_.queue; }

    using Counts = RingCounts;
    const Counts& counts() const noexcept { return state_.counts; }

private:
    // ---- faults

    void apply_step(const FaultStep& step) {
        --steps_left_;
        state_.network.hash().add(state_.queue.now_us(), 100 + static_cast<std::uint64_t>(step.fault.kind),
                                  {step.starts});
        if constexpr (Ring::has_member_table)
            if (step.fault.changes_members()) return changes_.begin(step.fault);
        apply(step, state_.network.links());
        if (step.fault.node == no_node || step.fault.node.number >= state_.nodes.size()) return;
        Node& node = state_.nodes[step.fault.node.number];
        if (state_.is_retired(node)) return;
        switch (step.fault.kind) {
        case Fault::Kind::crash:
        case Fault::Kind::lose_disk:
            if (step.starts) {
                ++state_.counts.crashes;
                if (step.fault.kind == Fault::Kind::lose_disk && state_.can_lose_disk_of(node))
                    state_.set_lost(node, true);
                if (node.is_running()) node.crash(seeded_choice());
            } else if (!state_.is_lost(node)) {
                if (!node.is_running()) restart(node);
            } else {
                if (node.is_running()) node.crash(CrashChoice::everything()); // restarted after a power loss
                replace(node);
            }
            break;
        case Fault::Kind::clock_skew:
            node.clock().jump(Duration(step.starts ? step.fault.amount : -step.fault.amount));
            break;
        case Fault::Kind::clock_jump:
            node.clock().jump(Duration(step.fault.amount));
            break;
        case Fault::Kind::wrong_detector:
            node.detector().set_mistaken(step.starts);
            break;
        default:
            break;
        }
    }

    CrashChoice seeded_choice() {
        return CrashChoice::seeded(state_.random.next(), state_.options.unsynced_kept_percent);
    }

    // Power was lost during a request; it comes back soon.
    void lose_power(Node& node) {
        ++state_.counts.crashes;
        state_.queue.after(1 + state_.random.below(RingOperator<Ring>::retry_delay_us), [this, &node] {
            if (!node.is_running() && !state_.is_out(node)) restart(node);
        });
    }

    // Damages one disk, and only while all other nodes are complete.
    void flip_a_bit(Node& node) {
        for (Node& other : state_.nodes)
            if (operator_.is_busy() || (!other.is_serving() && !state_.is_retired(other)) || state_.is_lost(other))
                return;
        if (state_.is_retired(node)) return;
        const auto flipped = node.flip(state_.random);
        state_.require_success(flipped ? Result<void>{} : std::unexpected(flipped.error()), "flipping a bit");
        if (!flipped || !*flipped) return;
        ++state_.counts.bit_flips;
        state_.network.links().crash(node.self());
        node.crash(CrashChoice::everything());
        restart(node);
        if (!node.is_serving()) return;
        const auto verified = node.member().engine().verify();
        if (verified) return;
        ++state_.counts.damages;
        node.crash(CrashChoice::everything());
        replace(node);
    }

    // ---- restarts

    void restart(Node& node) {
        state_.network.links().restart(node.self());
        reset_clock(node);
        const Result<void> restarted = node.restart();
        if (restarted && node.is_serving()) return;
        if (!restarted) ++state_.counts.damages;
        if (restarted || restarted.error() == Errc::corruption || restarted.error() == Errc::not_found ||
            restarted.error() == Errc::incompatible)
            return replace(node);
        state_.require_success(restarted, "restarting a node");
    }

    // The node starts again with an empty disk.
    void replace(Node& node) {
        const bool rebuilds = state_.options.rebuild != Rebuild::none;
        state_.set_lost(node, true);
        state_.network.links().restart(node.self());
        state_.require_success(node.begin(!rebuilds, &state_.latest_placement()), "starting a node with an empty disk");
        if (!rebuilds) state_.set_lost(node, false);
        if (!state_.violation.empty() || !rebuilds) return;
        ++state_.counts.rebuilds;
        operator_.rebuild(node);
    }

    // As when a program opens the ring that wants another number of replicas: no client uses the ring before all nodes
    // know their number. Then shards move while everything else happens.
    void change_copies() {
        changes_.begin_to_change_copies();
        while (state_.violation.empty() && !changes_.has_begun_all() && state_.queue.run_one()) {
        }
        state_.placement.adopt(state_.latest_placement().members());
    }

    // A new node, which knows nothing of the ring but its first members.
    void join(Node& node) {
        state_.network.links().restart(node.self());
        set_first_clock(node);
        state_.require_success(node.begin(true), "starting a new node");
        if (to_us(state_.options.heartbeat_interval) != 0) begin_heartbeats(node);
    }

    // ---- clocks and heartbeats

    void set_first_clock(Node& node) {
        if (to_us(state_.options.skew_max) != 0)
            node.clock().jump(Duration(clock_error_us(to_us(state_.options.skew_max))));
    }
    void reset_clock(Node& node) {
        if (to_us(state_.options.clock_reset_max) == 0) return;
        const std::int64_t off_us = clock_error_us(to_us(state_.options.clock_reset_max));
        node.clock().jump(Duration(off_us - std::exchange(clocks_off_us_[node.self().number], off_us)));
    }
    std::int64_t clock_error_us(std::uint64_t most_us) {
        return static_cast<std::int64_t>(state_.random.below(2 * most_us + 1)) - static_cast<std::int64_t>(most_us);
    }

    void begin_heartbeats(Node& node) {
        node.detector().use_heartbeats(state_.model.nodes(), node.clock(), state_.options.detector);
        state_.queue.after(1 + state_.random.below(to_us(state_.options.heartbeat_interval)),
                           [this, &node] { send_heartbeats(node); });
    }
    void send_heartbeats(Node& node) {
        if (state_.stopping) return;
        state_.queue.after(to_us(state_.options.heartbeat_interval), [this, &node] { send_heartbeats(node); });
        if (!node.is_serving() || state_.model.paused(node.self())) return;
        for (Node& other : state_.nodes)
            if (&other != &node)
                state_.network.links().send(node.self(), other.self(),
                                            [&node, &other] { other.detector().heard(node.self()); });
    }

    void begin_gossip() {
        gossip_.emplace(state_.network.links(),
                        SwimNodesOptions{.protocol = *state_.options.gossip, .seed = state_.options.seed});
        std::vector<NodeId> all;
        for (const Node& node : state_.nodes) all.push_back(node.self());
        for (Node& node : state_.nodes) {
            gossip_->start(node.self(), all);
            node.detector().use(gossip_->detector(node.self()));
        }
    }

    // ---- the end

    void run_until_idle() {
        if (!state_.queue.run(300'000))
            state_.require_success(failure(Errc::unknown, "settle", "events keep creating events"),
                                   "waiting for an idle ring");
    }

    template <class Act>
    void each_pair(Act act) {
        for (Node& from : state_.nodes)
            for (Node& to : state_.nodes)
                if (&from != &to && state_.violation.empty() && !state_.is_retired(from) && !state_.is_retired(to))
                    act(from, to);
    }

    RingState<Ring> state_;
    RingOperator<Ring> operator_{state_};
    Clients clients_;
    RingChanges<Ring> changes_;
    std::vector<std::int64_t> clocks_off_us_; // error set at the last restart
    std::size_t steps_left_ = 0;
    std::optional<SwimNodes> gossip_{};
};

} // namespace kvilt::sim
