// expect: kvilt: the keys of this store are unordered, so it cannot find the rows of a single collection
#include <kvilt/map.hpp>
#include <kvilt/memtable/hash.hpp>
#include <kvilt/store.hpp>

using namespace kvilt;

auto refused(Map<int, int, Store<memtable::Hash<>>>& numbers) { return numbers.clear(); }
