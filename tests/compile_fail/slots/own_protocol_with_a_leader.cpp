// expect: kvilt: a replication policy with ReplicationKind::leader must derive from replication::LeaderFollower
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>

struct Led : kvilt::replication::Quorum<> {
    static constexpr kvilt::ReplicationKind kind = kvilt::ReplicationKind::leader;
};

kvilt::assemble<Led> store;
