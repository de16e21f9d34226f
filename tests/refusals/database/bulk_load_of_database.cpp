// expect: kvilt: a Database does not support bulk loads
#include <kvilt/bulk_load.hpp>
#include <kvilt/database/handle.hpp>

using namespace kvilt;

void refused(Database& db) { BulkLoad load(db); }
