// expect: kvilt: a migration that takes a transaction, and no other, must list the collections
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>
#include <kvilt/transaction.hpp>

auto refused(kvilt::Database& db) {
    return kvilt::Map<int, int>::open(db, "map", kvilt::migration<1>([](int n, kvilt::Transaction<>&) { return n; }));
}
