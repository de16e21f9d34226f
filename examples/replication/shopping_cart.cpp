// A Dynamo-style shopping cart that never loses an item. Vector clocks keep concurrent versions of a cart as siblings,
// and a custom merge function combines them.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>

#include "../expect.hpp"
#include <set>
#include <sstream>

using namespace kvilt;

namespace {

using Items = std::set<std::string>;

Items read(Bytes cart) {
    std::istringstream words{std::string(cart)};
    Items items;
    for (std::string item; words >> item;) items.insert(item);
    return items;
}
std::string write(const Items& items) {
    std::string cart;
    for (const std::string& item : items) cart += item + " ";
    return cart;
}

// A merge function must be commutative, associative and idempotent. You can test yours with
// testing::laws::check_merge().
struct Union {
    static std::string merge(std::span<const Bytes> siblings) {
        Items all;
        for (const Bytes sibling : siblings) all.merge(read(sibling));
        return write(all);
    }
};

using Carts =
    assemble<partition::Ring<>, replication::Quorum<3, 2, 2, QuorumMode::sloppy>, conflict::VectorClock<Union>>;

template <class Side>
void add(Side side, const std::string& item) {
    const auto add_item = [&](std::optional<std::string>& cart) {
        Items items = read(cart.value_or(""));
        items.insert(item);
        cart = write(items);
    };
    (void)side.update("ann", Union(), add_item).value(); // supersedes only the versions that it has read
}

} // namespace

int main() {
    Carts carts{{.partition = {.nodes = 5}}};
    add(carts.via(NodeId{0}), "eggs");
    for (const std::uint32_t left : {0u, 1u})
        for (const std::uint32_t right : {2u, 3u, 4u}) {
            carts.cluster().faults().cut(NodeId{left}, NodeId{right});
            carts.cluster().faults().cut(NodeId{right}, NodeId{left});
        }
    add(carts.via(NodeId{0}), "milk"); // on one side of the partition
    add(carts.via(NodeId{4}), "jam");  // on the other side
    carts.cluster().faults().heal_all();
    carts.cluster().repair().value();
    expect(read(*carts.get("ann").value()) == Items{"eggs", "jam", "milk"},
           "the two carts are merged, and no item is lost");
    expect(carts.cluster().differences().value() == 0, "all replicas match");
    add(carts.via(NodeId{2}), "tea");
    expect(read(*carts.get("ann").value()) == Items{"eggs", "jam", "milk", "tea"},
           "the next item goes into the merged cart");
}
