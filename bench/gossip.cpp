// Simulates the membership protocol of a large ring whose links lose 1 % of all packets: how soon all nodes know of a
// failure, what that costs, and how often nodes are suspected wrongly. Prints each figure beside its formula. The
// output depends on no clock and no machine: see docs/design/scaling.md.
#include <kvilt/testing/detail/sim/swim_nodes.hpp>

#include "measuring.hpp"
#include <cmath>
#include <cstdio>
#include <cstdlib>
#include <limits>

using namespace kvilt;
using namespace kvilt::testing;
using detail::ring::PeerChange;
using detail::ring::PeerStatus;

namespace {

constexpr std::uint64_t second = 1'000'000;
constexpr double loss = 0.01;
constexpr double header_bytes = 28; // IP and UDP

const detail::ring::SwimOptions protocol{};

double percentile(std::vector<double> values, double part) {
    std::sort(values.begin(), values.end());
    return values.empty() ? 0 : values[static_cast<std::size_t>(part * static_cast<double>(values.size() - 1) + 0.5)];
}

class Ring {
public:
    explicit Ring(std::uint32_t nodes, std::uint64_t seed)
        : count_(nodes), model_({.nodes = nodes,
                                 .seed = seed,
                                 .link = {.tail_ppm = 0, .loss_ppm = static_cast<std::uint64_t>(loss * 1e6)}}),
          network_(queue_, model_),
          members_(network_, {.protocol = protocol,
                              .seed = seed,
                              .on_change = [this](NodeId at, const PeerChange& change) { note(at, change); }}) {
        members_.start_all();
        run(60);
    }

    void run(std::uint64_t seconds) { queue_.run_until(queue_.now_us() + seconds * second); }

    // The seconds until the first node suspects the failed one, until all do, and until all have declared it dead.
    struct Detection {
        double first = 0;
        double suspected = 0;
        double dead = 0;
    };
    Detection fail(NodeId node) {
        failed_ = node;
        failed_us_ = queue_.now_us();
        suspected_us_.assign(count_, 0);
        dead_us_.assign(count_, 0);
        network_.crash(node);
        run(60);
        const auto seconds = [&](std::uint64_t at_us) { return static_cast<double>(at_us - failed_us_) / 1e6; };
        suspected_us_[node.number] = suspected_us_[(node.number + 1) % count_];
        dead_us_[node.number] = dead_us_[(node.number + 1) % count_];
        const auto [first, last] = std::minmax_element(suspected_us_.begin(), suspected_us_.end());
        const auto [first_dead, last_dead] = std::minmax_element(dead_us_.begin(), dead_us_.end());
        if (*first == 0 || *first_dead == 0) throw std::runtime_error("a node has not heard of the failure");
        failed_ = no_node;
        network_.restart(node);
        run(30);
        return {seconds(*first), seconds(*last), seconds(*last_dead)};
    }

    struct Sent {
        double packets = 0;
        double bytes = 0;
    };
    Sent sent() const {
        Sent sum;
        for (std::uint32_t node = 0; node < count_; ++node) {
            sum.packets += static_cast<double>(members_.sent({node}).packets);
            sum.bytes += static_cast<double>(members_.sent({node}).bytes);
        }
        return sum;
    }

    // Nodes that somebody has wrongly suspected or declared dead, each counted once for every incarnation.
    std::uint64_t suspicions = 0;
    std::uint64_t deaths = 0;

private:
    void note(NodeId at, const PeerChange& change) {
        const bool is_dead = change.state.status == PeerStatus::dead;
        if (change.node == failed_) {
            std::uint64_t& suspected_us = suspected_us_[at.number];
            if (suspected_us == 0 && change.state.status != PeerStatus::alive) suspected_us = queue_.now_us();
            if (is_dead) dead_us_[at.number] = queue_.now_us();
        } else if (change.state.status != PeerStatus::alive) {
            const std::uint64_t incarnation = change.state.incarnation + 1;
            std::vector<std::uint64_t>& seen = is_dead ? killed_ : suspected_;
            seen.resize(count_);
            if (seen[change.node.number] >= incarnation) return;
            seen[change.node.number] = incarnation;
            ++(is_dead ? deaths : suspicions);
        }
    }

    std::uint32_t count_;
    sim::detail::EventQueue queue_{};
    sim::detail::NetworkModel model_;
    sim::detail::Network network_;
    NodeId failed_ = no_node;
    std::uint64_t failed_us_ = 0;
    std::vector<std::uint64_t> suspected_us_{};
    std::vector<std::uint64_t> dead_us_{};
    std::vector<std::uint64_t> suspected_{};
    std::vector<std::uint64_t> killed_{};
    sim::detail::SwimNodes members_;
};

void print(const char* what, double measured, const char* formula, double expected) {
    std::printf("| %s | %.3g | %s | %.3g |\n", what, measured, formula, expected);
}

// A node tells news at once and then in each round, to f nodes each time. So after r rounds about e^(-f r) of the nodes
// have not heard it, which is less than one node after log(n) / f rounds.
double spread_seconds(double nodes) {
    return std::log(nodes) / static_cast<double>(protocol.gossip_nodes) *
           static_cast<double>(detail::to_us(protocol.gossip_interval)) / 1e6;
}

void measure_failures(Ring& ring, std::uint32_t nodes, std::uint32_t failures) {
    std::vector<double> first, suspected, dead;
    for (std::uint32_t n = 0; n < failures; ++n) {
        const Ring::Detection detection = ring.fail({static_cast<std::uint32_t>(mix(n) % nodes)});
        first.push_back(detection.first);
        suspected.push_back(detection.suspected);
        dead.push_back(detection.dead);
    }
    // About one node probes the failed one in each period T, at random times, and waits T for an ack.
    const double period = static_cast<double>(detail::to_us(protocol.probe_interval)) / 1e6;
    const double half = period * (1 + std::log(2.0));
    const double most = period * (1 + std::log(100.0));
    const double spread = spread_seconds(nodes);
    const double least = static_cast<double>(protocol.suspicion_us(nodes, protocol.confirmations)) / 1e6;
    print("the first node suspects it: median, s", bench::median(first), "T (1 + ln 2)", half);
    print("the same, 99 %", percentile(first, 0.99), "T (1 + ln 100)", most);
    print("all nodes suspect it: median, s", bench::median(suspected), "+ G ln n / 3", half + spread);
    print("the same, 99 %", percentile(suspected, 0.99), "+ G ln n / 3", most + spread);
    print("all nodes have declared it dead: median, s", bench::median(dead), "+ 4 T log10 n", half + spread + least);
    print("the same, 99 %", percentile(dead, 0.99), "+ 4 T log10 n", most + spread + least);
}

void measure_quiet(Ring& ring, std::uint32_t nodes, double hours) {
    const Ring::Sent before = ring.sent();
    const std::uint64_t suspicions = ring.suspicions;
    const std::uint64_t deaths = ring.deaths;
    const auto seconds = static_cast<std::uint64_t>(hours * 3600);
    ring.run(seconds);
    const Ring::Sent after = ring.sent();
    const double node_seconds = static_cast<double>(nodes) * static_cast<double>(seconds);
    const double packets = (after.packets - before.packets) / node_seconds;
    const double direct = 1 - std::pow(1 - loss, 2);
    const double helped = 1 - std::pow(1 - loss, 4);
    const auto helpers = static_cast<double>(protocol.helpers);
    const double expected_packets =
        2 + 4 * helpers * direct + 1e6 / static_cast<double>(detail::to_us(protocol.exchange_interval));
    print("packets a second and node", packets, "(2 + 4 k p) / T + 1 / X", expected_packets);
    print("bytes a second and node", (after.bytes - before.bytes) / node_seconds + header_bytes * packets,
          "38 for each packet", (header_bytes + 10) * expected_packets);
    const double expected = nodes * 3600.0 * direct * std::pow(helped, helpers);
    print("false suspicions an hour, of all nodes", static_cast<double>(ring.suspicions - suspicions) / hours,
          "3600 n p r^k / T", expected);
    const double pings = static_cast<double>(protocol.suspicion_us(nodes, protocol.confirmations)) /
                         static_cast<double>(detail::to_us(protocol.probe_interval));
    print("false deaths an hour, of all nodes", static_cast<double>(ring.deaths - deaths) / hours,
          "that, times q^(4 log10 n)", expected * std::pow(loss, pings));
}

} // namespace

int main(int argc, char** argv) {
    const int nodes = argc > 1 ? std::atoi(argv[1]) : 1'000;
    const int failures = argc > 2 ? std::atoi(argv[2]) : 100;
    const double hours = argc > 3 ? std::atof(argv[3]) : 1;
    if (nodes < 5 || nodes > 4'000 || failures < 1 || hours <= 0) {
        std::fprintf(stderr, "usage: bench_gossip [NODES [FAILURES [HOURS]]], 5 to 4000 nodes\n");
        return 2;
    }
    const auto count = static_cast<std::uint32_t>(nodes);
    Ring ring(count, 1);
    std::printf("%d nodes, %d failures, %g hours; 1 %% of all packets are lost\n\n", nodes, failures, hours);
    std::printf("| what | simulated | formula | result |\n| --- | --- | --- | --- |\n");
    measure_failures(ring, count, static_cast<std::uint32_t>(failures));
    measure_quiet(ring, count, hours);
}
