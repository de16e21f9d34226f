// expect: kvilt: MultiLeader<Sites, N> is for two sites or more: for one, use Quorum<N, R, W>.
#include <kvilt/replication/multi_leader.hpp>

template struct kvilt::replication::MultiLeader<1, 3>;
