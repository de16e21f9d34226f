// expect: kvilt: scan() needs ordered keys
#include <kvilt/memtable/hash.hpp>
#include <kvilt/store.hpp>
#include <kvilt/transaction.hpp>

using namespace kvilt;

auto refused(Store<memtable::Hash<>>& store) {
    return transact(store, [](auto& t) { return t.scan(all()).begin() == std::default_sentinel; });
}
