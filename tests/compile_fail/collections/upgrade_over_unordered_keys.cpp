// expect: kvilt: upgrade() needs a local store with transactions and ordered keys
#include <kvilt/map.hpp>
#include <kvilt/memtable/hash.hpp>
#include <kvilt/store.hpp>

using namespace kvilt;

auto refused(Store<memtable::Hash<>>& store) { return upgrade(store, Map<int, int>::declare("numbers")); }
