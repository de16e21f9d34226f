// expect: kvilt: only the result of t.in() on a Database converts
#include <kvilt/database/handle.hpp>
#include <kvilt/map.hpp>
#include <kvilt/transaction.hpp>

using namespace kvilt;

Map<int, int> refused(Database& db, const Map<int, int>& map) { return db.snapshot().in(map); }
