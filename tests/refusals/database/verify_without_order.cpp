// expect: kvilt: this store keeps its keys in no order, so verify() cannot find the rows
#include <kvilt/database/handle.hpp>
#include <kvilt/table.hpp>

using namespace kvilt;

struct Row {
    int id;
};

auto refused(Table<Row, PrimaryKey<&Row::id>, BasicDatabase<Capability::conditional_writes>>& rows) {
    return rows.verify();
}
