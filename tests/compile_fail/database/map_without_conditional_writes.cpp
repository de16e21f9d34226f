// expect: kvilt: maps and tables need a BasicDatabase with
#include <kvilt/database/handle.hpp>
#include <kvilt/map.hpp>

using namespace kvilt;

auto refused(BasicDatabase<>& db) { return Map<int, int>::open(db, "numbers"); }
