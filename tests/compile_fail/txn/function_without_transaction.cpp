// expect: kvilt: transact() cannot call this function with a transaction
#include <kvilt/store.hpp>
#include <kvilt/transaction.hpp>

auto refused(kvilt::Store<>& store) {
    return kvilt::transact(store, [] {});
}
