// expect: kvilt: a batch cannot change a table with AutoIncrement
#include <kvilt/store.hpp>
#include <kvilt/table.hpp>

struct User {
    int id = 0;
    std::string name;
};
using Users = kvilt::Table<User, kvilt::PrimaryKey<&User::id>, kvilt::AutoIncrement, kvilt::Store<>>;

auto refused(kvilt::Batch& batch, Users& users) { return batch.in(users).erase(1); }
