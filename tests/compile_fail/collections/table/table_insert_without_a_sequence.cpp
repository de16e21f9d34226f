// expect: kvilt: insert() assigns an id
#include <kvilt/store.hpp>
#include <kvilt/table.hpp>

struct User {
    int id = 0;
    std::string name;
};
using Users = kvilt::Table<User, kvilt::PrimaryKey<&User::id>, kvilt::Store<>>;

auto refused(Users& users) { return users.insert({}); }
