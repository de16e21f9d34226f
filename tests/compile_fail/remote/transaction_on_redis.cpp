// expect: this engine has no transactions
#include <kvilt/redis.hpp>
#include <kvilt/transaction.hpp>

using namespace kvilt;

using Sessions = remote::Redis;

auto refused(Sessions& sessions) {
    return transact(sessions, [](auto& t) { t.put("a", "b"); });
}
