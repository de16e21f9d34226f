// The state that all parts of a ring simulation share: the nodes, the network and the event counts. See
// docs/design/testing.md.
#pragma once

#include <kvilt/testing/sim/ring_options.hpp>

#include <algorithm>
#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

/// @cond
namespace kvilt::inline KVILT_ABI::testing::sim::detail {

struct ForwardingLagObserver final : ring::LagObserver {
    void note_lagging(NodeId follower) override { on_lagging(follower); }
    std::function<void(NodeId)> on_lagging{};
};

// Not movable, because nodes and events refer to it. Not thread-safe.
template <class Ring>
struct RingState {
    using Node = RingNode<Ring>;
    using Timeouts = typename Node::Timeouts;
    using StampClock = typename Ring::StampClock;

    // `lose_power` is called when a node has lost power during a request.
    RingState(const RingOptions<Ring>& given, std::function<void(Node&)> lose_power)
        : options(given), power_lost(std::move(lose_power)), random(mix(given.seed, 0x7269)),
          placement(typename Ring::Partition::Map(given.setting.partition, first_copies(given)), first_copies(given)),
          model({.nodes = placement.nodes() + new_copies() + given.joins_max, .seed = given.seed, .link = given.link}),
          network(queue, model) {
        using Clock = ring::ClockOf<typename Ring::Conflict>;
        if (to_us(given.clients.ttl_max) != 0) ttl_state.set_in_use();
        if (Ring::has_leader && ttl_state.in_use()) {
            options.setting.engine.expiry.clock = std::make_shared<engine::ReplicaClock>(system_clock);
            options.setting.engine.expiry.clock->source().start();
        }
        if (Clock::type::shared) stamp_clock.emplace(Clock::options(given.setting.conflict), 0);
        network.tamper(given.tamper);
        while (nodes.size() < placement.nodes()) add_node();
    }
    RingState(const RingState&) = delete;
    RingState& operator=(const RingState&) = delete;

    // Adds a node with the next free number. It gets a disk when it starts.
    Node& add_node() {
        const NodeId added{static_cast<std::uint32_t>(nodes.size())};
        lost.push_back(false);
        retired.push_back(false);
        const typename Node::Context context{
            .setting = options.setting,
            .placement = placement,
            .network = network,
            .shared_clock = stamp_clock ? &*stamp_clock : nullptr,
            .lag_observer = options.background_catch_up ? &lag_observer : nullptr,
            .seed = mix(options.seed, added.number),
            .reads_during_sync = options.reads_during_sync,
            .slow_disks = options.slow_disks,
            .slow_disk_counts = counts.slow_disks,
            .is_suspect = [this](NodeId of) { return is_suspect(of); },
            .is_full = [this](NodeId of) { return of.number < nodes.size() && nodes[of.number].is_full(); },
            .power_lost = [this](NodeId of) { power_lost(nodes[of.number]); },
            .ttl_state = &ttl_state};
        return nodes.emplace_back(added, context);
    }

    // The number of replicas by which the replication factor grows during this run.
    std::size_t new_copies() const noexcept {
        return Ring::Replication::replication_factor -
               std::min(Ring::Replication::replication_factor, placement.copies());
    }

    bool is_suspect(NodeId node) { return node.number < nodes.size() && nodes[node.number].is_suspect(); }

    bool is_lost(const Node& node) const { return lost[node.self().number]; }
    void set_lost(const Node& node, bool is_lost) { lost[node.self().number] = is_lost; }
    std::vector<NodeId> lost_besides(const Node& node) const {
        std::vector<NodeId> others;
        for (const Node& other : nodes)
            if (&other != &node && is_lost(other)) others.push_back(other.self());
        return others;
    }

    // Whether this node's disk can be lost without losing an acknowledged write. As an exception, if
    // RingOptions::lost_site is set, every disk at that site may be lost.
    bool can_lose_disk_of(const Node& node) const {
        const std::vector<NodeId> others = lost_besides(node);
        if constexpr (sites_of<typename Ring::Replication> > 1)
            if (options.lost_site) {
                const auto is_there = [&](NodeId other) { return placement.site_of(other) == *options.lost_site; };
                return is_there(node.self()) && std::all_of(others.begin(), others.end(), is_there);
            }
        const auto plan = Ring::Replication::write_plan(ConsistencyLevel::standard, options.setting.replication);
        return others.size() + 1 < std::max<std::size_t>(plan->needed, 2);
    }

    // ---- rings whose members change

    // Stops a node permanently. If `is_lost` is true, the node continues to count as a lost replica.
    void retire(const Node& node, bool is_lost) {
        retired[node.self().number] = true;
        set_lost(node, is_lost);
    }
    void revive(const Node& node) {
        retired[node.self().number] = false;
        set_lost(node, false);
    }
    bool is_retired(const Node& node) const { return retired[node.self().number]; }
    // Whether the node has lost its disk or is retired, and so has no data to serve.
    bool is_out(const Node& node) const { return is_lost(node) || is_retired(node); }

    // Whether any node with an empty disk is waiting to be rebuilt.
    bool must_rebuild() const {
        return std::any_of(nodes.begin(), nodes.end(),
                           [this](const Node& node) { return is_lost(node) && !is_retired(node); });
    }

    // The latest placement that a running node knows.
    const typename Ring::Placement& latest_placement() const {
        const typename Ring::Placement* latest = &placement;
        for (const Node& node : nodes)
            if (node.is_serving() && !is_retired(node) &&
                node.placement().placement_version() > latest->placement_version())
                latest = &node.placement();
        return *latest;
    }

    void require_success(const Result<void>& result, const char* what) {
        if (!result && violation.empty()) violation = std::string(what) + ": " + result.error().message();
    }

    static std::size_t first_copies(const RingOptions<Ring>& given) noexcept {
        return given.previous_replication_factor != 0 ? given.previous_replication_factor
                                                      : Ring::Replication::replication_factor;
    }

    RingOptions<Ring> options;
    std::function<void(Node&)> power_lost;
    DeterministicRandom random;
    EventQueue queue{};
    NodeClock system_clock{queue}; // drives the TTL clock of a ring with leaders, which outlives the crashes of nodes
    typename Ring::Placement placement; // the initial placement
    NetworkModel model;
    RingNetwork network;
    std::optional<StampClock> stamp_clock{}; // set if all nodes share a clock
    ring::TtlState ttl_state{};
    std::vector<bool> lost{};    // nodes whose disk is lost and not rebuilt yet
    std::vector<bool> retired{}; // nodes that have left or died and are never restarted
    ForwardingLagObserver lag_observer{};
    RingCounts counts{};
    std::deque<Node> nodes{};
    std::string violation{}; // the first unexpected failure
    bool stopping = false;   // all faults and clients are done
};

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
/// @endcond
