// expect: kvilt: a store with several sites needs an additional header: #include <kvilt/ring/multi_leader.hpp>
#include <kvilt/kvilt.hpp>
#include <kvilt/replication/multi_leader.hpp>
#include <kvilt/ring.hpp>

using namespace kvilt;

using Shop = assemble<partition::Slots<>, replication::MultiLeader<2, 3>, conflict::LastWriteWins<>>;

auto refused(Shop& shop) { return shop.put("tea", "4.50"); }
