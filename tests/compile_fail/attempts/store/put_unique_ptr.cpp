// expect: this type cannot be a value
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Database& db) { db.put("k", std::make_unique<int>(1)).value(); }
