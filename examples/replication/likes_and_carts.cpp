// CRDT counters and sets on a ring that accepts writes on both sides of a network partition. After the partition heals,
// every like is counted exactly once, and removed items stay removed.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring/crdt.hpp>

#include "../expect.hpp"

using namespace kvilt;

namespace {

using Shop = assemble<partition::Ring<>, replication::Quorum<3, 2, 2, QuorumMode::sloppy>, conflict::Crdt>;
using Items = std::vector<std::string>;

void cut_in_two(Shop& shop) {
    for (const std::uint32_t left : {0u, 1u})
        for (const std::uint32_t right : {2u, 3u, 4u}) {
            shop.cluster().faults().cut(NodeId{left}, NodeId{right});
            shop.cluster().faults().cut(NodeId{right}, NodeId{left});
        }
}

} // namespace

int main() {
    Shop shop{{.partition = {.nodes = 5}}};
    Counters likes(shop, "likes/"); // the counters are stored under this key prefix
    Sets carts(shop, "carts/");

    likes.add("tea").value();
    carts.insert("ann", "eggs").value();
    carts.insert("ann", "milk").value();

    cut_in_two(shop);
    Counters likes_here(shop.via(NodeId{0}), "likes/"), likes_there(shop.via(NodeId{4}), "likes/");
    Sets carts_here(shop.via(NodeId{0}), "carts/"), carts_there(shop.via(NodeId{4}), "carts/");

    likes_here.add("tea", 2).value(); // on one side of the partition
    likes_there.add("tea").value();   // on the other side
    carts_here.insert("ann", "jam").value();
    carts_there.remove("ann", "milk").value();

    shop.cluster().faults().heal_all();
    shop.cluster().repair().value();
    expect(likes.get("tea").value() == 4, "every like is counted exactly once");
    expect(carts.get("ann").value() == Items{"eggs", "jam"},
           "added items are kept, and the removed item stays removed");
}
