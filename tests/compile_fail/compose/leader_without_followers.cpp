// expect: kvilt: LeaderFollower<N, ack> requires 2 to 16 replicas
#include <kvilt/replication/leader_follower.hpp>

template struct kvilt::replication::LeaderFollower<1>;
