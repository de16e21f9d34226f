// expect: Call batch.in(map).put(key, value)
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Stock& m) {
    kvilt::Batch b;
    b.put(m, "a", 1);
}
