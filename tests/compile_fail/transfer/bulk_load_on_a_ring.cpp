// expect: kvilt: a replicated store does not support bulk loads
#include <kvilt/bulk_load.hpp>
#include <kvilt/ring.hpp>
#include <kvilt/ring/presets.hpp>

using namespace kvilt;

void refused(presets::Dynamo& store) {
    BulkLoad load(store);
    load.put("a", 1);
    load.commit().value();
}
