// expect: kvilt: the function of transact() must take the transaction by reference
#include <kvilt/store.hpp>
#include <kvilt/transaction.hpp>

auto refused(kvilt::Store<>& store) {
    return kvilt::transact(store, [](auto t) { t.put("key", "value"); });
}
