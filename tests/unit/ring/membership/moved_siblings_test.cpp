// Checks that siblings survive when their shard moves, even to a node that held it before.
#include <kvilt/testing/detail/sim/random.hpp>

#include "../../seed.hpp"
#include "../ring.hpp"
#include <map>
#include <set>

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

namespace {

using Values = std::set<std::string>;

// Writes without a context, which replace nothing, while links are cut and nodes join and leave. Returns how many
// acknowledged values are gone.
std::size_t lost_values(std::uint64_t seed) {
    sim::detail::DeterministicRandom random(seed);
    MemoryWorld world({.seed = seed});
    Siblings store = Siblings::open("ring", small<Siblings>(4), world.environment()).value();
    auto cluster = store.cluster();
    std::map<std::string, Values> written;
    const auto nodes = [&] {
        std::vector<NodeId> numbers;
        for (const NodeStatus& node : cluster.nodes()) numbers.push_back(node.node);
        return numbers;
    };
    for (int step = 0; step < 150; ++step) {
        const std::vector<NodeId> present = nodes();
        const auto any = [&] { return present[random.below(present.size())]; };
        if (random.below(15) == 0) {
            cluster.faults().heal_all();
            if (present.size() < 5)
                cluster.join().value();
            else
                cluster.leave(any()).value();
            continue;
        }
        if (random.below(3) == 0) cluster.faults().cut(any(), any());
        if (random.below(6) == 0) cluster.faults().heal_all();
        const std::string name = key(static_cast<int>(random.below(6)));
        const std::string text = value(step);
        if (store.via(any()).put(name, text)) written[name].insert(text);
    }
    cluster.faults().heal_all();
    cluster.repair().value();
    std::size_t lost = 0;
    for (const auto& [name, values] : written) {
        const auto found = store.fetch(name).value().values;
        const Values there(found.begin(), found.end());
        for (const std::string& text : values) lost += there.count(text) == 0;
    }
    return lost;
}

} // namespace

TEST_CASE("no concurrent value is lost when shards move") {
    for (std::uint64_t number = seed(); number < seed() + 30; ++number) {
        CAPTURE(number);
        REQUIRE(lost_values(number) == 0);
    }
}
