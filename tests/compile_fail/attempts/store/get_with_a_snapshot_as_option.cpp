// expect: get() takes a key and returns the value
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Database& db) {
    auto s = db.snapshot();
    auto v = db.get<int>("k", s).value();
}
