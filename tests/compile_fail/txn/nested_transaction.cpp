// expect: kvilt: transactions cannot be nested
#include <kvilt/store.hpp>
#include <kvilt/transaction.hpp>

auto refused(kvilt::Transaction<kvilt::Store<>>& outer) { return kvilt::begin_transaction(outer); }
