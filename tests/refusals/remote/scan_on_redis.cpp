// expect: kvilt: there are no scans here
#include <kvilt/redis.hpp>

using namespace kvilt;

using Sessions = assemble<remote::Redis>;

auto refused(Sessions& sessions) { return sessions.scan(prefix("user")); }
