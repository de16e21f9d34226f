// expect: kvilt: this store keeps its keys in no order, so it cannot find the rows of one collection
#include <kvilt/map.hpp>
#include <kvilt/memtable/hash.hpp>
#include <kvilt/store.hpp>

using namespace kvilt;

auto refused(Map<int, int, Store<memtable::Hash<>>>& numbers) { return numbers.clear(); }
