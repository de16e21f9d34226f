// Simulates the gossip protocol under faults, with and without planted bugs. KVILT_SEED replays one seed, and
// KVILT_CAMPAIGN sets the number of seeds.
#include <kvilt/testing/detail/sim/swim_nodes.hpp>
#include <kvilt/testing/sim/nemesis.hpp>

#include <doctest/doctest.h>

#include "../from_environment.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using namespace kvilt::detail::ring;

namespace {

constexpr std::uint64_t second = 1'000'000;
constexpr std::uint64_t faults_us = 120 * second;
// All nodes must agree so long after the last fault. A ring of 20 nodes suspects a dead node for up to 31 seconds;
// before that, a node whose own network was bad may wait 8 seconds for its next probe, and an exchange may be lost.
constexpr std::uint64_t settling_us = 60 * second;

enum class Bug : std::uint8_t {
    none,
    refutes_nothing,
    tells_no_news,
    forgets_the_dead,        // nobody asks a dead node whether it is back
    helper_answers_itself,   // without a probe of the target
    exchanges_nothing,       // so a new node does not hear of those that are quiet
    kills_without_suspicion, // after one probe that has failed
    suspects_for_ever,
};

struct Simulation {
    Simulation(std::uint64_t with, Bug planted)
        : seed(with), bug(planted), random(mix(seed, 0x90551b)),
          model({.nodes = random.between(3, 20), .seed = seed, .link = {.loss_ppm = 10'000, .duplicate_ppm = 10'000}}),
          network(queue, model),
          nodes(network, {.protocol = options(),
                          .seed = seed,
                          .on_change = [this](NodeId, const PeerChange& change) { note(change); },
                          .tamper = [this](NodeId at, std::string& packet) { return tamper(at, packet); }}) {}

    SwimOptions options() const {
        SwimOptions made{.ring = seed};
        if (bug == Bug::kills_without_suspicion) made.suspicion_periods = 0;
        if (bug == Bug::suspects_for_ever) made.suspicion_periods = 1'000'000;
        if (bug == Bug::tells_no_news) made.exchange_interval = Duration::max();
        return made;
    }

    // Returns what is wrong, or an empty string.
    std::string run() {
        const auto count = static_cast<std::uint32_t>(model.nodes());
        const std::uint32_t joiner = count - 1; // knows one other node, and is known to none
        std::vector<NodeId> others;
        for (std::uint32_t node = 0; node < joiner; ++node) others.push_back(NodeId{node});
        for (const NodeId node : others) nodes.start(node, others);
        queue.at(random.below(10 * second), [this, joiner] {
            nodes.start(NodeId{joiner}, {NodeId{static_cast<std::uint32_t>(random.below(joiner))}});
        });
        queue.run_until(20 * second);
        if (!deaths.empty()) return deaths + " without a fault";
        const sim::Faults faults =
            sim::Nemesis({.seed = seed,
                          .nodes = count,
                          .duration = detail::from_us(faults_us),
                          .faults = 10,
                          .fault_duration_min = 100ms,
                          .fault_duration_max = 60s,
                          .down_max = 3,
                          .kinds = {sim::Fault::Kind::cut_one_way, sim::Fault::Kind::cut_both, sim::Fault::Kind::split,
                                    sim::Fault::Kind::pause, sim::Fault::Kind::crash, sim::Fault::Kind::slow}})
                .schedule();
        for (const sim::FaultStep& step : sim::steps_of(faults))
            queue.at(20 * second + step.time_us, [this, step] { sim::detail::apply(step, network); });
        queue.run_until(20 * second + faults_us);
        network.crash(NodeId{static_cast<std::uint32_t>(random.below(count))}); // for good
        settle();
        if (settled_us == settling_us) return "no agreement for " + std::to_string(settling_us / second) + " s";
        return disagreement(PeerStatus::alive);
    }

    void settle() {
        const std::uint64_t begin_us = queue.now_us();
        settled_us = 0;
        for (std::uint64_t passed_us = second; passed_us <= settling_us; passed_us += second) {
            queue.run_until(begin_us + passed_us);
            if (!disagreement(PeerStatus::suspect).empty()) settled_us = passed_us;
        }
        // Packets that are lost or late make a node suspect for a moment, but not after they have stopped.
        for (std::uint32_t from = 0; from < model.nodes(); ++from)
            for (std::uint32_t to = 0; to < model.nodes(); ++to) model.link({from}, {to}) = {.tail_ppm = 0};
        queue.run_until(queue.now_us() + 10 * second);
    }

    // `worst` is the worst status that a running node may have.
    std::string disagreement(PeerStatus worst) const {
        for (std::uint32_t at = 0; at < model.nodes(); ++at)
            for (std::uint32_t of = 0; of < model.nodes() && !network.down({at}); ++of) {
                const PeerStatus status = nodes.state({at}, {of}).status;
                if (network.down({of}) ? status == PeerStatus::dead : status >= PeerStatus::alive && status <= worst)
                    continue;
                return "node " + std::to_string(at) + " believes that node " + std::to_string(of) +
                       (network.down({of}) ? ", which is down, " : ", which is running, ") + "has the status " +
                       std::to_string(static_cast<int>(status));
            }
        return {};
    }

    void note(const PeerChange& change) {
        if (change.state.status == PeerStatus::dead && queue.now_us() < 20 * second)
            deaths = "node " + std::to_string(change.node.number) + " was declared dead";
    }

    // ---- planted bugs

    bool tamper(NodeId at, std::string& bytes) {
        if (bug == Bug::none) return true;
        GossipPacket packet = read_gossip_packet(bytes, seed, at).value();
        GossipHeader& header = packet.header;
        const auto drop = [&](auto which) { std::erase_if(packet.updates, which); };
        if (bug == Bug::refutes_nothing) drop([&](const PeerUpdate& update) { return update.node == at; });
        if (bug == Bug::tells_no_news && !packet.lists_members()) packet.updates.clear();
        if (bug == Bug::forgets_the_dead && header.kind == GossipKind::compare &&
            nodes.state(header.from, at).status == PeerStatus::dead)
            return false;
        if (bug == Bug::helper_answers_itself && header.kind == GossipKind::ping_request)
            header.kind = GossipKind::ping;
        if (bug == Bug::exchanges_nothing && packet.lists_members()) packet.updates.clear();
        bytes = written(packet, at);
        return true;
    }
    std::string written(const GossipPacket& packet, NodeId to) const {
        GossipWriter writer(packet.header, 10'000);
        if (packet.lists_members()) {
            writer.begin_members({0});
            std::uint32_t next = 0;
            for (const PeerUpdate& update : packet.updates) {
                writer.add_run(update.node.number - next, {});
                writer.add_run(1, update.state);
                next = update.node.number + 1;
            }
        } else {
            for (const PeerUpdate& update : packet.updates) writer.add(update);
        }
        return std::move(writer).finish(seed, to);
    }

    std::uint64_t seed;
    Bug bug;
    sim::detail::DeterministicRandom random;
    sim::detail::EventQueue queue{};
    sim::detail::NetworkModel model;
    sim::detail::Network network;
    std::string deaths{};
    std::uint64_t settled_us = 0;
    sim::detail::SwimNodes nodes;
};

} // namespace

TEST_CASE("once faults end the live nodes agree on membership and on the latest version") {
    const std::uint64_t chosen = from_environment("KVILT_SEED", 0);
    const std::uint64_t seeds = chosen != 0 ? 1 : from_environment("KVILT_CAMPAIGN", shortened(400));
    std::uint64_t longest_us = 0;
    for (std::uint64_t n = 1; n <= seeds; ++n) {
        const std::uint64_t seed = chosen != 0 ? chosen : n;
        Simulation simulation(seed, Bug::none);
        const std::string wrong = simulation.run();
        CHECK_MESSAGE(wrong == "", wrong << "; replay with KVILT_SEED=" << seed);
        longest_us = std::max(longest_us, simulation.settled_us);
    }
    MESSAGE(seeds << " rings; the last one agreed " << longest_us / second << " s after its last fault");
}

TEST_CASE("the simulation catches bugs planted in the gossip protocol") {
    for (auto bug = Bug::refutes_nothing; bug <= Bug::suspects_for_ever; bug = Bug(static_cast<int>(bug) + 1)) {
        std::uint64_t seed = 0;
        std::string wrong;
        while (wrong.empty() && seed < 100) wrong = Simulation(++seed, bug).run();
        CHECK_MESSAGE(wrong != "", "bug " << static_cast<int>(bug) << " was not found");
        MESSAGE("bug " << static_cast<int>(bug) << ", seed " << seed << ": " << wrong);
    }
}
