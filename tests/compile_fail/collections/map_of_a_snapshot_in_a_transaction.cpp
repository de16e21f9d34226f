// expect: kvilt: a transaction reads from its own snapshot
#include <kvilt/map.hpp>
#include <kvilt/store.hpp>
#include <kvilt/transaction.hpp>

void refused(kvilt::Store<>& store, kvilt::Map<int, int, kvilt::Store<>>& counts) {
    const auto earlier = store.snapshot().in(counts);
    kvilt::transact(store, [&](auto& t) { t.in(earlier).put(1, 2); }).value();
}
