// expect: call t.in(map).put(key, value)
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Database& db, Stock& m) {
    kvilt::transact(db, [&](auto& t) { m.put(t, "a", 1).value(); }).value();
}
