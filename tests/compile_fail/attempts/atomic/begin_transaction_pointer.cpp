// expect: a store is needed here
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Database* db) { auto t = kvilt::begin_transaction(db).value(); }
