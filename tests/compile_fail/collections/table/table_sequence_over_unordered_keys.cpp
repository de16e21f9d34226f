// expect: kvilt: AutoIncrement needs ordered keys and multi-key commits
#include <kvilt/memtable/hash.hpp>
#include <kvilt/store.hpp>
#include <kvilt/table.hpp>

struct User {
    int id = 0;
    std::string name;
};
using Users = kvilt::Table<User, kvilt::PrimaryKey<&User::id>, kvilt::AutoIncrement>;

auto refused(kvilt::Store<kvilt::memtable::Hash<>>& store) { return Users::open(store, "users"); }
