// expect: kvilt: this store cannot erase a range of keys
#include <kvilt/memtable/hash.hpp>
#include <kvilt/store.hpp>

using namespace kvilt;

auto refused(Store<memtable::Hash<>>& store) { return store.erase_range(all()); }
