// expect: a value of the map's value type
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Stock& m) {
    kvilt::Batch b;
    b.in(m).put("a", "b");
}
