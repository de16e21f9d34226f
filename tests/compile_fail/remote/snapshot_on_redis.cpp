// expect: kvilt: this store has no snapshots
#include <kvilt/redis.hpp>

using namespace kvilt;

using Sessions = remote::Redis;

auto refused(Sessions& sessions) { return sessions.snapshot(); }
