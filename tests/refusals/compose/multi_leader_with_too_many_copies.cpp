// expect: kvilt: MultiLeader<Sites, N> has N copies at each site, and at most 16 in all: choose fewer.
#include <kvilt/replication/multi_leader.hpp>

template struct kvilt::replication::MultiLeader<6, 3>;
