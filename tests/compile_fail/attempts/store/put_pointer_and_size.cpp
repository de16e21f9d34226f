// expect: put() needs a store that is not const
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Database& db) {
    char b[4] = {};
    db.put("k", b, sizeof b).value();
}
