// expect: get() takes a key and returns the value
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Database& db) {
    std::string v;
    auto s = db.get("k", &v);
}
