// expect: kvilt: give the function or edit a number
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>

auto refused(kvilt::Database& db) {
    return kvilt::Map<int, long>::open(db, "map", [](int old) { return 2L * old; });
}
