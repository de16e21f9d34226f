// expect: kvilt: the key has fewer members than this query names.
#include <kvilt/map.hpp>
#include <kvilt/store.hpp>

auto refused(kvilt::Map<int, int, kvilt::Store<>>& map) { return map.query(1, 9).count(); }
