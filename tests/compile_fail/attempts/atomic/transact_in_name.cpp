// expect: the argument of in() must be a kvilt::Map
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Database& db) {
    kvilt::transact(db, [&](auto& t) { t.in("stock").put("a", 1); }).value();
}
