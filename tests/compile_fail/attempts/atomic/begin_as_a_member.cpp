// expect: call kvilt::begin_transaction(store)
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Database& db) {
    auto t = db.begin();
    t.put("a", 1);
    t.commit().value();
}
