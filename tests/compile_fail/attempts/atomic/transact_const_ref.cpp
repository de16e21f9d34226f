// expect: needs a transaction that is not const
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Database& db, Stock& m) {
    kvilt::transact(db, [&](const auto& t) { t.in(m).put("a", 1); }).value();
}
