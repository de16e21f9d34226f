// expect: does not own its bytes
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Database& db) { auto v = db.get<std::string_view>("k").value(); }
