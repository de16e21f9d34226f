// Simulates a network partition in virtual time, isolating one node in each of two rings. Prints the history of
// operations on one key and checks whether it is linearizable.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>
#include <kvilt/testing/sim/ring_of.hpp>
#include <kvilt/testing/sim/ring_verdict.hpp>

#include "../expect.hpp"

using namespace kvilt;
using namespace kvilt::testing;

namespace {

template <class Replication>
using Ring = sim::RingOf<
    Store<memtable::Art<>, log::Written, table::None, partition::Ring<>, Replication, conflict::LastWriteWins<>>>;
using LinearizableRing = Ring<replication::Quorum<3, 2, 2, QuorumMode::linearizable>>;
using SingleReplyRing = Ring<replication::Quorum<3, 1, 1>>;

struct SimulationResult {
    std::uint64_t refused = 0; // operations that failed without taking effect
    std::string violation{};   // why the history is not linearizable; empty if it is
};

template <class Ring>
SimulationResult simulate(const char* name, std::uint64_t seed) {
    sim::RingOptions<Ring> options;
    options.seed = seed;
    options.setting.engine.log.sync = Sync::every_write;
    options.setting.partition.nodes = 3;
    options.clients = {.clients = 3, .operations = 6, .keys = 1, .think_time_max = 20ms};
    options.faults = {
        {.kind = sim::Fault::Kind::split, .start_us = 20'000, .end_us = 90'000, .node = no_node, .group = 0b001}};
    sim::RingSimulation<Ring> simulation(options);
    const sim::RingVerdict verdict = sim::RingChecker<Ring>().check(simulation);
    expect(verdict.failed.empty() && verdict.diverged.empty(), "all replicas converge after the partition heals");

    std::printf("%s, seed %llu, %s", name, static_cast<unsigned long long>(seed), text_of(options.faults).c_str());
    for (const auto& [key, operations] : simulation.clients().histories())
        for (auto operation : registers_of(operations)) {
            operation.version = 0; // shortens the output
            std::printf("    %s\n", text_of(operation).c_str());
        }
    std::printf("    %s\n\n", verdict.unlinearizable.empty() ? "linearizable" : verdict.unlinearizable.c_str());
    return {simulation.clients().failed(), verdict.unlinearizable};
}

} // namespace

int main() {
    const SimulationResult linearizable_run = simulate<LinearizableRing>("Quorum<3, 2, 2, linearizable>", 2);
    expect(linearizable_run.refused > 0, "an isolated node rejects requests");
    expect(linearizable_run.violation.empty(), "with majority quorums the history is linearizable");
    const SimulationResult single_reply_run = simulate<SingleReplyRing>("Quorum<3, 1, 1>", 2);
    expect(single_reply_run.refused == 0, "with R = W = 1, no request is rejected");
    expect(!single_reply_run.violation.empty(), "but the history is not linearizable");
}
