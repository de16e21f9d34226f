// expect: kvilt: the result of transact() outlives the transaction
#include <kvilt/database.hpp>
#include <kvilt/transaction.hpp>

auto refused(kvilt::Database& db) {
    return kvilt::transact(db, [](auto& t) { return (*t.scan().begin()).second; });
}
