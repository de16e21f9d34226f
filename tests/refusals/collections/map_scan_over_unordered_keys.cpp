// expect: kvilt: this store keeps its keys in no order, so its maps have no scans
#include <kvilt/map.hpp>
#include <kvilt/memtable/hash.hpp>
#include <kvilt/store.hpp>

using namespace kvilt;

auto refused(const Map<int, int, Store<memtable::Hash<>>>& numbers) { return numbers.scan(); }
