// expect: kvilt: a bulk load needs a Database, or a BasicDatabase with
#include <kvilt/bulk_load.hpp>
#include <kvilt/database/handle.hpp>

using namespace kvilt;

void refused(BasicDatabase<Capability::durable>& db) { BulkLoad load(db); }
