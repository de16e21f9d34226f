// expect: kvilt: this map or table was opened in a different type of store
#include <kvilt/map.hpp>
#include <kvilt/store.hpp>

kvilt::Map<int, int> refused(const kvilt::Map<int, int, kvilt::Store<>>& counts) { return counts; }
