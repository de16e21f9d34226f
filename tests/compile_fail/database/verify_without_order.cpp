// expect: kvilt: verify() needs ordered keys to find a table's rows
#include <kvilt/database/handle.hpp>
#include <kvilt/table.hpp>

using namespace kvilt;

struct Row {
    int id;
};

auto refused(Table<Row, PrimaryKey<&Row::id>, BasicDatabase<Capability::conditional_writes>>& rows) {
    return rows.verify();
}
