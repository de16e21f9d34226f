// expect: kvilt: this store has no counters or sets. Use conflict::Crdt with replication::Quorum
#include <kvilt/kvilt.hpp>
#include <kvilt/ring/crdt.hpp>

using Likes = kvilt::assemble<kvilt::partition::Ring<>, kvilt::replication::Quorum<>, kvilt::conflict::LastWriteWins<>>;

auto refused(Likes& likes) { return kvilt::Counters(likes); }
