// expect: on Redis use a remote::TaggedBatch
#include <kvilt/redis.hpp>

using namespace kvilt;

using Sessions = remote::Redis;

auto refused(Sessions& sessions) { return sessions.apply(Batch()); }
