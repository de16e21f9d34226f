// expect: this option is called create
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt() { auto db = Database::open("d", {.create_if_missing = true}).value(); }
