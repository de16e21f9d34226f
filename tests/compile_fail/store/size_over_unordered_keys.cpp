// expect: kvilt: approximate_size() needs a local store with ordered keys
#include <kvilt/memtable/hash.hpp>
#include <kvilt/store.hpp>

using namespace kvilt;

auto refused(const Store<memtable::Hash<>>& store) { return store.approximate_size(); }
