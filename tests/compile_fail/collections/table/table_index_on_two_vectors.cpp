// expect: kvilt: an index can have only one vector or set
#include <kvilt/store.hpp>
#include <kvilt/table.hpp>

struct User {
    int id = 0;
    std::vector<int> groups;
    std::vector<int> roles;
};
using Users = kvilt::Table<User, kvilt::PrimaryKey<&User::id>, kvilt::Index<&User::groups, &User::roles>>;

auto refused(kvilt::Store<>& store) { return Users::open(store, "users"); }
