// expect: kvilt: a database has no bulk load
#include <kvilt/bulk_load.hpp>
#include <kvilt/database/handle.hpp>

using namespace kvilt;

void refused(Database& db) { BulkLoad load(db); }
