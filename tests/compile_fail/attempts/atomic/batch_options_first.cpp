// expect: apply() takes the batch first
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Database& db) {
    kvilt::Batch b;
    db.apply({.sync = true}, b).value();
}
