// expect: kvilt: violates() takes the fields
#include <kvilt/database.hpp>
#include <kvilt/table.hpp>

struct User {
    int id = 0;
    std::string name;
};
using Users = kvilt::Table<User, kvilt::PrimaryKey<&User::id>, kvilt::Index<&User::name>>;

bool refused(const Users& users, const kvilt::Error& error) { return users.violates<&User::name>(error); }
