// expect: kvilt: testing this result as a bool is ambiguous
#include <kvilt/map.hpp>
#include <kvilt/store.hpp>

bool refused(kvilt::Map<int, int, kvilt::Store<>>& map) { return map.query().from(7).count() ? true : false; }
