// Tests transactions that are older than an index.
#include <doctest/doctest.h>

#include "../../../databases/every_store.hpp"
#include "moves.hpp"
#include <thread>

namespace late_index {

using namespace kvilt;

struct Row {
    int id = 0;
    int rank = 0;
};
using Plain = Table<Row, PrimaryKey<&Row::id>>;
using Indexed = Table<Row, PrimaryKey<&Row::id>, UniqueIndex<&Row::rank>>;

TEST_CASE_ON(every_store, "transact() does not read an index that another thread has built since its snapshot") {
    Database db = site.open();
    Plain::open(db, "rows").value().put({1, 7}).value();
    std::optional<Indexed> rows;
    const auto read = [&](Transaction<>& t) {
        CHECK_FALSE(t.contains("key").value());
        const bool is_late = !rows;
        if (is_late) std::thread([&] { rows = Indexed::open(db, "rows").value(); }).join();
        const auto query = t.in(*rows).by<&Row::rank>(7);
        CHECK(query.first().ok() != is_late);
        CHECK(query.count().ok() != is_late);
        CHECK(query.page().ok() != is_late);
    };
    for (int run = 0; run < 2; ++run) CHECK(transact(db, read).ok());
}

} // namespace late_index
