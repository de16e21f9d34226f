// expect: apply() takes the batch itself
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Database& db) {
    kvilt::Batch b;
    db.apply(&b).value();
}
