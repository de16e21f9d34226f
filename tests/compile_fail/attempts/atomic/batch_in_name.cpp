// expect: the argument of batch.in() must be
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Stock& m) {
    kvilt::Batch b;
    b.in("stock").put("a", 1);
}
