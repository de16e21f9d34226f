// Multi-leader replication across two sites. Both sites keep accepting writes while the link between them is down.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring/multi_leader.hpp>

#include "../expect.hpp"

using namespace kvilt;

namespace {

// Two sites, each with three replicas of every key.
using Shop = assemble<partition::Slots<>, replication::MultiLeader<2, 3>, conflict::LastWriteWins<>>;

void cut_the_line(Shop& shop) {
    for (const std::uint32_t here : {0u, 1u, 2u})
        for (const std::uint32_t there : {3u, 4u, 5u}) {
            shop.cluster().faults().cut(NodeId{here}, NodeId{there});
            shop.cluster().faults().cut(NodeId{there}, NodeId{here});
        }
}

} // namespace

int main() {
    const NodeSpec in_bern{.site = "bern"}, in_oslo{.site = "oslo"};
    Shop shop{{.partition = {.nodes = {in_bern, in_bern, in_bern, in_oslo, in_oslo, in_oslo}}}};
    auto bern = shop.via(NodeId{0});
    auto oslo = shop.via(NodeId{3});

    bern.put("tea", "4.50").value(); // returns once two of Bern's three replicas have the write
    expect(oslo.get("tea").value() == "4.50", "the write is replicated to Oslo");

    cut_the_line(shop);
    bern.put("tea", "4.80").value();
    oslo.put("coffee", "3.20").value();
    expect(oslo.get("tea").value() == "4.50", "Oslo still has the old price");
    expect(oslo.get("tea", level::quorum).error() == Errc::unavailable, "a quorum read needs both sites, so it fails");

    shop.cluster().faults().heal_all();
    shop.cluster().repair().value(); // maintain() would also deliver the missed writes
    expect(oslo.get("tea").value() == "4.80", "Oslo has received Bern's write");
    expect(bern.get("coffee").value() == "3.20", "Bern has received Oslo's write");

    bern.put("tea", "5.00", level::quorum).value(); // returns once two replicas at each site have the write
    expect(oslo.get("tea").value() == "5.00", "a quorum write is immediately visible at both sites");
}
