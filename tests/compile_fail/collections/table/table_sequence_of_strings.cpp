// expect: kvilt: AutoIncrement needs a primary key that is a single integer field
#include <kvilt/store.hpp>
#include <kvilt/table.hpp>

struct User {
    int id = 0;
    std::string name;
};
using Users = kvilt::Table<User, kvilt::PrimaryKey<&User::name>, kvilt::AutoIncrement>;

auto refused(kvilt::Store<>& store) { return Users::open(store, "users"); }
