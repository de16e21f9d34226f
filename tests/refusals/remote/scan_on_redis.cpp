// expect: it has no scans
#include <kvilt/redis.hpp>

using namespace kvilt;

using Sessions = assemble<remote::Redis>;

auto refused(Sessions& sessions) { return sessions.scan(prefix("user")); }
