// expect: call open(store, name).value()
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Database& db) { Stock m(db, "m"); }
