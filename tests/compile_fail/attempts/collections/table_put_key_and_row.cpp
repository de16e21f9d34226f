// expect: takes one row, which contains its key
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Users& t) { t.put(1, User{1, "a", "b", 2}).value(); }
