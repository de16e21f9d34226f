// expect: ignoring return value
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>

#pragma GCC diagnostic error "-Wunused-result"

void refused(kvilt::Map<int, int>& map) {
    auto query = map.query();
    query.limit(3);
}
