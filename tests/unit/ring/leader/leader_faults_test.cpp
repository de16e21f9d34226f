// Randomized tests of an in-process leader-based ring, with operator and network faults between requests.
#include <kvilt/testing/detail/checkers/linearizability.hpp>
#include <kvilt/testing/detail/sim/random.hpp>

#include "../../../from_environment.hpp"
#include "../ring.hpp"
#include <algorithm>
#include <utility>

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

namespace {

// One random run: sends requests through any node. Before each request it may stop, kill or start a node, or cut or
// heal a link. At most one node is down at a time.
class FaultRun {
public:
    explicit FaultRun(std::uint64_t seed)
        : random_(seed), store_(Leaders::open("ring", small<Leaders>(4), world_.environment()).value()) {}

    // Returns "", or a description of what is wrong.
    std::string run() {
        for (std::uint64_t step = 0; step < 150; ++step) {
            inject_fault();
            request(step + 1);
        }
        store_.cluster().faults().heal_all();
        if (down_ != no_node) store_.cluster().start(down_).value();
        store_.cluster().repair().value();
        if (store_.cluster().differences().value() != 0) return "copies differ after a repair";
        for (int k = 0; k < keys; ++k) read(k, NodeId{0});
        return sim::detail::check_keys(recorder_.histories(),
                                       [this](const sim::detail::Operations& all) { return checker_(all); });
    }
    std::uint64_t answered() const noexcept { return answered_; }

private:
    static constexpr int keys = 3;

    NodeId any_node() { return {static_cast<std::uint32_t>(random_.below(4))}; }

    void inject_fault() {
        auto handle = store_.cluster();
        switch (random_.below(12)) {
        case 0:
        case 1:
            if (down_ != no_node) break;
            down_ = any_node();
            (random_.below(2) == 0 ? handle.stop(down_) : handle.faults().crash(down_)).value();
            break;
        case 2:
        case 3:
            if (down_ != no_node) handle.start(std::exchange(down_, no_node)).value();
            break;
        case 4:
            handle.faults().cut(any_node(), any_node());
            break;
        case 5:
            handle.faults().heal_all();
            break;
        case 6:
            (void)handle.repair();
            break;
        default:
            break;
        }
    }

    void request(std::uint64_t value) {
        const int k = static_cast<int>(random_.below(keys));
        NodeId via = any_node();
        if (via == down_) via.number = (via.number + 1) % 4;
        const std::uint64_t what = random_.below(10);
        if (what < 5) return read(k, via);
        using enum sim::detail::Operation::Kind;
        const auto ticket = recorder_.begin(key(k), {.kind = what < 9 ? write : erase, .value = value}, ++now_);
        auto client = store_.via(via);
        const auto written = what < 9 ? client.put(key(k), std::to_string(value)) : client.erase(key(k));
        finish_operation(ticket, written ? Errc{} : written.error().code);
    }

    void read(int k, NodeId via) {
        const auto ticket = recorder_.begin(key(k), {}, ++now_);
        const auto found = store_.via(via).get(key(k));
        if (found.ok()) ticket->value = *found ? std::stoull(**found) : sim::detail::no_value;
        finish_operation(ticket, found.ok() ? Errc{} : Errc::unavailable);
    }

    void finish_operation(const sim::detail::Recorder::Ticket& ticket, Errc code) {
        using enum sim::detail::Operation::Outcome;
        answered_ += code == Errc{};
        sim::detail::Recorder::finish(ticket,
                                      code == Errc{}              ? ok
                                      : code == Errc::unavailable ? failed
                                                                  : unknown,
                                      ++now_);
    }

    sim::detail::DeterministicRandom random_;
    MemoryWorld world_{};
    Leaders store_;
    NodeId down_ = no_node;
    std::uint64_t now_ = 0;
    std::uint64_t answered_ = 0;
    sim::detail::Recorder recorder_{};
    sim::detail::LinearizabilityChecker<> checker_{};
};

} // namespace

TEST_CASE("single keys are linearizable despite node and network faults between requests") {
    const std::uint64_t chosen = from_environment("KVILT_SEED", 0);
    const std::uint64_t first = chosen == 0 ? 1 : chosen;
    const std::uint64_t seeds = chosen == 0 ? sampled_seeds(100) : 1;
    std::uint64_t answered = 0;
    std::uint64_t fault_runs = 0;
    for (std::uint64_t seed = first; seed < first + seeds; ++seed) {
        FaultRun fault_run(seed);
        const std::string broken = fault_run.run();
        REQUIRE_MESSAGE(broken.empty(), "replay: KVILT_SEED=" << seed << ": " << broken);
        answered += fault_run.answered();
        ++fault_runs;
    }
    MESSAGE("seeds from " << first << ": " << fault_runs << " drills, " << answered << " requests answered");
    CHECK(answered > fault_runs * 75);
}
