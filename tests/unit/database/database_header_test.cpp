// Tests what <kvilt/database.hpp> offers without any other header.
#include <kvilt/database.hpp>

#include <doctest/doctest.h>

namespace {

struct Point {
    int x = 0;
    std::vector<double> weights{};
};

} // namespace

TEST_CASE("the header of Database has the codecs") {
    auto db = kvilt::Database::open_in_memory().value();
    db.put("k", 1).value();
    CHECK(db.get<int>("k").value() == 1);
    db.put(kvilt::key<int>(7), Point{3, {0.5}}).value();
    CHECK(db.get<Point>(kvilt::key<int>(7)).value()->x == 3);
}
