// expect: kvilt: scan() needs ordered keys
#include <kvilt/redis.hpp>

using namespace kvilt;

using Sessions = remote::Redis;

auto refused(Sessions& sessions) { return sessions.scan(prefix("user")); }
