// expect: kvilt: an index on a function needs a name and a version
#include <kvilt/store.hpp>
#include <kvilt/table.hpp>

struct User {
    int id = 0;
    std::string name;
};
std::string fold(const User& user);
using Users = kvilt::Table<User, kvilt::PrimaryKey<&User::id>, kvilt::Index<fold>>;

auto refused(kvilt::Store<>& store) { return Users::open(store, "users"); }
