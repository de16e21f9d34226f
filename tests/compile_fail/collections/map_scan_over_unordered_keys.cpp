// expect: kvilt: the keys of this store are unordered, so its maps do not support scans
#include <kvilt/map.hpp>
#include <kvilt/memtable/hash.hpp>
#include <kvilt/store.hpp>

using namespace kvilt;

auto refused(const Map<int, int, Store<memtable::Hash<>>>& numbers) { return numbers.scan(); }
