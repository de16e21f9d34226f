// expect: kvilt: a Database has no change feed
#include <kvilt/changes.hpp>
#include <kvilt/database/handle.hpp>

using namespace kvilt;

auto refused(Database& db) { return subscribe(db); }
