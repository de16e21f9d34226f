// expect: kvilt: a store with conflict::Crdt holds counters and sets, and a plain put would overwrite
#include <kvilt/kvilt.hpp>
#include <kvilt/ring/crdt.hpp>

using Likes = kvilt::assemble<kvilt::partition::Ring<>, kvilt::replication::Quorum<>, kvilt::conflict::Crdt>;

auto refused(Likes& likes) { return likes.put("tea", "1"); }
