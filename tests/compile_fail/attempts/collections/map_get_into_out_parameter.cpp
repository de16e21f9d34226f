// expect: get() takes one key
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Stock& m) {
    int n;
    auto s = m.get("a", &n);
}
