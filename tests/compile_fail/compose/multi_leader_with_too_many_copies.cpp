// expect: kvilt: MultiLeader<Sites, N> requires N >= 1 and Sites * N <= 16
#include <kvilt/replication/multi_leader.hpp>

template struct kvilt::replication::MultiLeader<6, 3>;
