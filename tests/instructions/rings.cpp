// Instruction count workloads for in-memory rings with fixed membership.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>

#include "phases.hpp"

namespace {

template <class Replication, class Conflict>
void count(const std::string& name, const Keys& keys) {
    assemble<memtable::Art<threads::Many>, partition::Slots<>, Replication, Conflict> store;
    write_and_read(name, store, keys);
}

} // namespace

void count_rings(const Keys& keys) {
    count<replication::Quorum<3, 2, 2>, conflict::LastWriteWins<>>("quorum", keys);
    count<unsafe::volatile_replicas<replication::LeaderFollower<3>>, conflict::Overwrite>("leaders", keys);
}
