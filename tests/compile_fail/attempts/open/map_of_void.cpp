// expect: cannot be const, void, references or views
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Database& db) { auto m = kvilt::Map<int, void>::open(db, "m").value(); }
