// expect: a store is needed here
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Database& db) { auto m = kvilt::Map<int, int, std::greater<int>>::open(db, "m").value(); }
