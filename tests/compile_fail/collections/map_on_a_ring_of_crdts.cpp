// expect: kvilt: every value in a store with conflict::Crdt is a counter or a set
#include <kvilt/map.hpp>
#include <kvilt/ring.hpp>
#include <kvilt/ring/crdt.hpp>

using namespace kvilt;

auto refused(assemble<partition::Ring<4>, replication::Quorum<3, 2, 2>, conflict::Crdt>& store) {
    return Map<int, int>::open(store, "numbers");
}
