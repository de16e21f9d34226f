// expect: kvilt: a cache has no transactions
#include <kvilt/memtable/cache.hpp>
#include <kvilt/store.hpp>
#include <kvilt/transaction.hpp>

using namespace kvilt;

auto refused(Store<memtable::Cache<>>& store) {
    return transact(store, [](auto& t) { t.put("a", 1); });
}
