// Autoscaling a ring. A shop has ten times as much traffic in the evening as in the early morning, and the autoscaler
// adds and removes nodes to match.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring/autoscaler.hpp>
#include <kvilt/testing/memory_world.hpp>

#include "../expect.hpp"
#include <cmath>

using namespace kvilt;
using namespace kvilt::testing;

using Shop = Store<memtable::Art<>, log::Written, table::None, partition::Slots<256>, replication::Quorum<3, 2, 2>,
                   conflict::LastWriteWins<>>;

int main() {
    MemoryWorld world; // simulated disks and clock, so that a whole day runs quickly
    Shop shop = Shop::open("shop", {}, world.environment()).value();
    for (int item = 0; item < 1'000; ++item) shop.put(std::to_string(item), "in stock").value();

    Autoscaler<Shop> scaler(
        shop, {.requests_per_second_per_node = 1, .nodes_max = 8, .steps_to_grow = 1, .steps_to_shrink = 2});
    std::size_t nodes_max = 0;
    for (int hour = 7; hour < 31; ++hour) {
        const double rate = 3.3 - 2.7 * std::cos((hour - 7) * 3.14159 / 12); // from 0.6 at 07:00 to 6 at 19:00
        for (int n = 0; n < rate * 3'600; ++n) shop.get(std::to_string(n % 1'000)).value();
        world.clock().sleep_for(1h);

        const ScalingReport report = scaler.step().value();
        const std::size_t nodes = shop.cluster().nodes().size();
        std::printf("%2d:00  %3.1f requests/s  %zu nodes\n", hour % 24, report.requests_per_second, nodes);
        nodes_max = std::max(nodes_max, nodes);
    }
    expect(nodes_max == 6, "the ring grows with the traffic");
    expect(shop.cluster().nodes().size() == 3, "it shrinks when the traffic drops");
    for (int item = 0; item < 1'000; ++item)
        if (shop.get(std::to_string(item)).value() != "in stock") expect(false, "no item is lost");
    expect(shop.cluster().differences().value() == 0, "all replicas match");
}
