// expect: put() needs a store that is not const
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Database& db) { db.put({"k", "v"}).value(); }
