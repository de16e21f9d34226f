// expect: a batch's own put() takes no options
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Database& db) {
    kvilt::Batch b;
    b.put("a", 1, {.expires_in = 10s});
}
