// expect: transact() takes a store and a function
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Stock& m) {
    kvilt::transact([&](auto& t) { t.in(m).put("a", 1); }).value();
}
