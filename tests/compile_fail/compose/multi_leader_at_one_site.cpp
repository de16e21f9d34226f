// expect: kvilt: MultiLeader<Sites, N> requires at least two sites. For a single site, use Quorum<N, R, W>.
#include <kvilt/replication/multi_leader.hpp>

template struct kvilt::replication::MultiLeader<1, 3>;
