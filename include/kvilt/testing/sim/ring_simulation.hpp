// Simulates a whole ring in virtual time, including its faults, maintenance and final healing. See
// docs/design/testing.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/testing/detail/ring/ring_changes.hpp>
#include <kvilt/testing/detail/ring/ring_invariants.hpp>
#include <kvilt/testing/detail/sim/swim_nodes.hpp>
#include <kvilt/testing/sim/nemesis.hpp>

#include <algorithm>
#include <deque>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::testing::sim {

/// A deterministic simulation of a replicated ring under faults.
///
/// The nodes run the same code as a real ring, on simulated disks, clocks and network links. Call run() and then
/// heal(), or pass the simulation to RingChecker::check(), which calls both and verifies the result. A simulation runs
/// only once and is not thread-safe.
///
/// @tparam Ring The ring to simulate; use `RingOf<Store>`.
template <class Ring>
class RingSimulation {
public:
    /// A simulated node, with its disk, clock and failure detector.
    using Node = detail::RingNode<Ring>;
    /// The production node code that runs inside each simulated node.
    using Member = detail::ring::Member<Ring>;
    /// The simulated clients.
    using Clients = detail::RingClients<Ring>;

    /// Sets up the simulation. The nodes do not start until run() is called.
    explicit RingSimulation(const RingOptions<Ring>& options)
        : state_(options, [this](Node& node) { lose_power(node); }),
          clients_(options.clients, options.seed, state_.queue, state_.nodes),
          changes_(
              state_, operator_, [this](Node& node) { join(node); }, [this](Node& node) { replace(node); }),
          clocks_off_us_(state_.model.nodes()) {}
    ~RingSimulation() {
        for (Node& node : state_.nodes)
            if (node.is_running()) node.crash(CrashChoice::everything()); // ends the operations that refer to the node
    }

    /// Starts the nodes, and runs until the clients have finished and the fault schedule is complete.
    ///
    /// @return An empty string, or a description of an operation that failed unexpectedly. Consistency is checked
    ///     separately, by RingChecker.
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
        if (detail::to_us(options.maintenance_interval) != 0) operator_.schedule_maintenance();
        if (options.gossip) begin_gossip();
        for (std::size_t flip = 0; flip < options.bit_flips; ++flip)
            state_.queue.at((flip + 1) * detail::to_us(options.bit_flip_interval),
                            [this] { flip_a_bit(state_.nodes[state_.random.below(state_.nodes.size())]); });
        while (state_.violation.empty() && (steps_left_ != 0 || !clients_.done()) && state_.queue.run_one())
            check_invariants();
        state_.stopping = true;
        if (gossip_) gossip_->stop();
        return state_.violation;
    }

    /// Ends all faults and lets the ring converge. Call this after run().
    ///
    /// Restarts the nodes that are down, completes membership changes, delivers all hints and runs anti-entropy between
    /// every pair of nodes. Finally, it reads every key through every node and adds those reads to the histories.
    ///
    /// @return An empty string, or a description of an operation that failed unexpectedly.
    const std::string& heal() {
        if (!state_.violation.empty()) return state_.violation;
        detail::NetworkModel& model = state_.model;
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
        // Make two passes and tolerate failures in the first, where a node may be rejected for using an old fence
        // epoch.
        for (const bool certain : {false, true})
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

    /// Checks the internal state of the nodes if RingOptions::checks_invariants is set. run() calls this after each
    /// event.
    ///
    /// @return A description of the first violation so far, or an empty string.
    const std::string& check_invariants() {
        if (state_.options.checks_invariants)
            for (Node& node : state_.nodes) invariants_.check(node, state_.options.clients.keys);
        return invariants_.violation();
    }

    /// Returns all nodes, indexed by node number and including retired ones.
    std::deque<Node>& nodes() noexcept { return state_.nodes; }
    /// Returns the latest assignment of shards to nodes that any running node knows.
    const typename Ring::Placement& placement() const { return state_.latest_placement(); }
    /// Returns whether `node` has left the ring or died permanently.
    bool is_retired(const Node& node) const { return state_.is_retired(node); }
    /// Returns the clients. Their `histories()` holds the operations on each key, and `answered()`, `unknown()` and
    /// `failed()` count the outcomes.
    const Clients& clients() const noexcept { return clients_; }
    /// Returns the fault schedule.
    const Faults& faults() const noexcept { return state_.options.faults; }
    /// Returns the options that the simulation was created with.
    const RingOptions<Ring>& options() const noexcept { return state_.options; }
    /// Returns the simulated network. Its `delivered()` counts messages, and `hash().value()` is a fingerprint of the
    /// run for checking determinism.
    detail::RingNetwork& network() noexcept { return state_.network; }
    /// Returns the event queue, which holds the virtual time.
    detail::EventQueue& queue() noexcept { return state_.queue; }

    /// The type that counts() returns.
    using Counts = RingCounts;
    /// Returns the counts of crashes, repairs and other events so far.
    const Counts& counts() const noexcept { return state_.counts; }

private:
    // ---- faults

    void apply_step(const FaultStep& step) {
        --steps_left_;
        state_.network.hash().add(state_.queue.now_us(), 100 + static_cast<std::uint64_t>(step.fault.kind),
                                  {step.starts});
        if constexpr (Ring::has_member_table)
            if (step.fault.changes_members()) return changes_.begin(step.fault);
        detail::apply(step, state_.network.links());
        if (step.fault.node == no_node || step.fault.node.number >= state_.nodes.size()) return;
        Node& node = state_.nodes[step.fault.node.number];
        if (step.fault.is_disk_error()) {
            state_.require_success(node.change_disk_errors(step), "resuming a node");
            return watch_disks();
        }
        if (state_.is_retired(node)) {
            // A test may have restarted the node. Its timers are gone now, so its operations would never end.
            if (node.is_running() && state_.network.links().down(node.self())) node.crash(CrashChoice::everything());
            return;
        }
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
                replace(node);
            }
            break;
        case Fault::Kind::clock_skew:
            jump(node, Duration(step.starts ? step.fault.amount : -step.fault.amount));
            break;
        case Fault::Kind::clock_jump:
            jump(node, Duration(step.fault.amount));
            break;
        case Fault::Kind::wrong_detector:
            node.detector().set_mistaken(step.starts);
            break;
        case Fault::Kind::slow_disk:
            node.disk().set_latency(step.starts ? static_cast<std::uint64_t>(step.fault.amount) : 0);
            watch_disks();
            break;
        case Fault::Kind::hung_disk:
            node.disk().set_hung(step.starts);
            watch_disks();
            break;
        default:
            break;
        }
    }

    CrashChoice seeded_choice() {
        return CrashChoice::seeded(state_.random.next(), state_.options.unsynced_kept_percent);
    }

    // Handles a power loss during a request. Power returns shortly afterwards.
    void lose_power(Node& node) {
        ++state_.counts.crashes;
        state_.queue.after(1 + state_.random.below(detail::RingOperator<Ring>::retry_delay_us), [this, &node] {
            if (!node.is_running() && !state_.is_out(node)) restart(node);
        });
    }

    // Corrupts one disk, but only while every node has all of its data.
    void flip_a_bit(Node& node) {
        for (Node& other : state_.nodes)
            if (operator_.is_busy() || (!other.is_serving() && !state_.is_retired(other)) || state_.is_lost(other))
                return;
        if (state_.is_retired(node) || node.has_disk_errors()) return;
        const auto flipped = node.flip(state_.random);
        state_.require_success(flipped.ok() ? Result<void>{} : std::unexpected(flipped.error()), "flipping a bit");
        if (!flipped.ok() || !*flipped) return;
        ++state_.counts.bit_flips;
        state_.network.links().crash(node.self());
        node.crash(CrashChoice::everything());
        restart(node);
        if (!node.is_serving()) return;
        const auto verified = node.member().engine().verify();
        if (verified.ok()) return;
        ++state_.counts.damages;
        replace(node);
    }

    // ---- restarts

    void restart(Node& node) {
        state_.network.links().restart(node.self());
        reset_clock(node);
        const Result<void> restarted = node.restart();
        if (restarted && node.is_serving()) return;
        if (!restarted) ++state_.counts.damages;
        // A node is read-only if it needs a compaction to make room for its first write, and an SSTable is corrupt.
        if (restarted || restarted.error() == Errc::corruption || restarted.error() == Errc::not_found ||
            restarted.error() == Errc::incompatible || restarted.error() == Errc::read_only)
            return replace(node);
        state_.require_success(restarted, "restarting a node");
    }

    // The node starts again with an empty disk.
    void replace(Node& node) {
        if (node.is_running()) node.crash(CrashChoice::everything()); // its operations refer to the old engine
        const bool rebuilds = state_.options.rebuild != Rebuild::none;
        state_.set_lost(node, true);
        state_.network.links().restart(node.self());
        state_.require_success(node.begin(!rebuilds, &state_.latest_placement()), "starting a node with an empty disk");
        if (!rebuilds) state_.set_lost(node, false);
        if (!state_.violation.empty() || !rebuilds) return;
        ++state_.counts.rebuilds;
        operator_.rebuild(node);
    }

    // Simulates reopening the ring with a different replication factor. Clients wait until every node knows the new
    // factor; shards then move concurrently with the rest of the simulation.
    void change_copies() {
        changes_.begin_to_change_copies();
        while (state_.violation.empty() && !changes_.has_begun_all() && state_.queue.run_one()) {
        }
        state_.placement.adopt(state_.latest_placement().members());
    }

    // Starts a new node, which knows only the ring's initial members.
    void join(Node& node) {
        state_.network.links().restart(node.self());
        set_first_clock(node);
        state_.require_success(node.begin(true), "starting a new node");
        if (gossip_) join_gossip(node);
    }

    // ---- clocks

    void jump(Node& node, Duration amount) {
        node.clock().jump(amount);
        state_.system_clock.jump(amount);
    }

    void set_first_clock(Node& node) {
        if (detail::to_us(state_.options.skew_max) != 0)
            node.clock().jump(Duration(clock_error_us(detail::to_us(state_.options.skew_max))));
    }
    void reset_clock(Node& node) {
        if (detail::to_us(state_.options.clock_reset_max) == 0) return;
        const std::int64_t off_us = clock_error_us(detail::to_us(state_.options.clock_reset_max));
        node.clock().jump(Duration(off_us - std::exchange(clocks_off_us_[node.self().number], off_us)));
    }
    std::int64_t clock_error_us(std::uint64_t most_us) {
        return static_cast<std::int64_t>(state_.random.below(2 * most_us + 1)) - static_cast<std::int64_t>(most_us);
    }

    // ---- gossip

    void begin_gossip() {
        gossip_.emplace(state_.network.links(),
                        detail::SwimNodesOptions{.protocol = *state_.options.gossip, .seed = state_.options.seed});
        for (Node& node : state_.nodes) join_gossip(node);
    }
    void join_gossip(Node& node) {
        std::vector<NodeId> contacts;
        for (const Node& other : state_.nodes) contacts.push_back(other.self());
        gossip_->start(node.self(), std::move(contacts));
        node.detector().use(gossip_->detector(node.self()));
    }

    // ---- disk health

    // Plays the role of detail::ring::Supervisor. It runs only until all disks have recovered, which keeps runs short.
    void watch_disks() {
        constexpr std::uint64_t interval_us = 1'000;
        if (std::exchange(is_watching_disks_, true)) return;
        state_.queue.after(interval_us, [this] {
            is_watching_disks_ = false;
            if (state_.stopping) return;
            for (Node& node : state_.nodes) {
                if (node.is_running() && !state_.model.paused(node.self())) assess_disk(node);
                if (node.disk().is_degraded() || node.disk().is_slow() || node.has_disk_errors()) watch_disks();
            }
        });
    }

    void assess_disk(Node& node) {
        std::vector<std::uint64_t> others_us;
        for (Node& other : state_.nodes)
            if (&other != &node && other.is_running()) others_us.push_back(other.disk().measure_us());
        node.disk().assess(detail::ring::typical_latency_us(std::move(others_us)));
        if (!gossip_) return;
        gossip_->act(node.self(), [&](detail::ring::SwimProtocol& protocol, std::uint64_t now_us,
                                      detail::ring::SwimOutput&) { protocol.set_healthy(!node.is_suspect(), now_us); });
    }

    // ---- the end

    void run_until_idle() {
        std::size_t events_left = 300'000;
        for (; events_left != 0 && state_.queue.run_one(); --events_left) check_invariants();
        if (events_left == 0)
            state_.require_success(failure(Errc::outcome_unknown, "settle", "the event queue never drains"),
                                   "waiting for an idle ring");
    }

    template <class Act>
    void each_pair(Act act) {
        for (Node& from : state_.nodes)
            for (Node& to : state_.nodes)
                if (&from != &to && state_.violation.empty() && !state_.is_retired(from) && !state_.is_retired(to))
                    act(from, to);
    }

    detail::RingState<Ring> state_;
    detail::RingOperator<Ring> operator_{state_};
    Clients clients_;
    detail::RingChanges<Ring> changes_;
    detail::RingInvariants<Ring> invariants_{};
    std::vector<std::int64_t> clocks_off_us_; // the skew set at the last restart
    std::size_t steps_left_ = 0;
    bool is_watching_disks_ = false;
    std::optional<detail::SwimNodes> gossip_{};
};

} // namespace kvilt::inline KVILT_ABI::testing::sim

#include <kvilt/detail/core/restore_macros.def>
