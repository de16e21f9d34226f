// expect: kvilt: this query specifies more fields than the key has
#include <kvilt/map.hpp>
#include <kvilt/store.hpp>

auto refused(kvilt::Map<int, int, kvilt::Store<>>& map) { return map.query(1, 9).count(); }
