// expect: kvilt: this function must finish before it returns
#include <kvilt/database.hpp>
#include <kvilt/transaction.hpp>

struct Task {
    struct promise_type;
};

auto refused(kvilt::Database& db) {
    return kvilt::transact(db, [](auto&) { return Task(); });
}
