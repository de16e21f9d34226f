// expect: a store is needed here
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Stock& m) {
    kvilt::transact(m, [&](auto& t) { t.in(m).put("a", 1); }).value();
}
