// expect: kvilt: a store with conflict::Crdt holds counters and sets, so it has no plain put
#include <kvilt/kvilt.hpp>
#include <kvilt/ring/crdt.hpp>

using Likes = kvilt::assemble<kvilt::partition::Ring<>, kvilt::replication::Quorum<>, kvilt::conflict::Crdt>;

auto refused(Likes& likes) { return likes.put("tea", "1"); }
