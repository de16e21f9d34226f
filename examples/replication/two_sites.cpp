// A shop at two sites. Each of them goes on selling while the line between them is down.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring/multi_leader.hpp>

#include "../expect.hpp"

using namespace kvilt;

namespace {

// Three copies of each key at each of two sites.
using Shop = assemble<partition::Slots<>, replication::MultiLeader<2, 3>, conflict::LastWriteWins<>>;

void cut_the_line(Shop& shop) {
    for (const std::uint32_t here : {0u, 1u, 2u})
        for (const std::uint32_t there : {3u, 4u, 5u}) {
            shop.cluster().cut(NodeId{here}, NodeId{there});
            shop.cluster().cut(NodeId{there}, NodeId{here});
        }
}

} // namespace

int main() {
    const NodeSpec in_bern{.site = "bern"}, in_oslo{.site = "oslo"};
    Shop shop{{.partition = {.nodes = {in_bern, in_bern, in_bern, in_oslo, in_oslo, in_oslo}}}};
    auto bern = shop.via(NodeId{0});
    auto oslo = shop.via(NodeId{3});

    bern.put("tea", "4.50").value(); // returns when two of the three copies in Bern have it
    expect(oslo.get("tea").value() == "4.50", "Oslo gets it, too");

    cut_the_line(shop);
    bern.put("tea", "4.80").value();
    oslo.put("coffee", "3.20").value();
    expect(oslo.get("tea").value() == "4.50", "Oslo does not know the new price yet");
    expect(oslo.get("tea", level::quorum).error() == Errc::unavailable,
           "this level asks all sites, and gets no answer");

    shop.cluster().heal_all();
    shop.cluster().repair().value(); // or let maintain() deliver what each site has missed
    expect(oslo.get("tea").value() == "4.80", "Oslo knows the price from Bern");
    expect(bern.get("coffee").value() == "3.20", "and Bern that from Oslo");

    bern.put("tea", "5.00", level::quorum).value(); // returns when two copies at each site have it
    expect(oslo.get("tea").value() == "5.00", "so no site can miss it any more");
}
