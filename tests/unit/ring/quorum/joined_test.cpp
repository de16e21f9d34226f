// Tests how the replies from a key's replicas are joined.
#include <kvilt/conflict/last_write_wins.hpp>
#include <kvilt/detail/ring/protocol/cell_buffer.hpp>

#include <doctest/doctest.h>

#include <string>

using namespace kvilt;
using Clock = conflict::LastWriteWins<>;
using JoinedCell = detail::ring::JoinedCell<Clock>;

namespace {

struct Stamped {
    Stamped(std::uint64_t time, Bytes value)
        : cell(Clock::write(nullptr, {}, {.node = {1}, .incarnation = 1, .time = time}, RecordKind::put, value, stamp)
                   .value()) {}
    Stamped(const Stamped&) = delete;
    std::string stamp{};
    Cell cell;
};

} // namespace

TEST_CASE("a join identifies which replicas are up to date and which are stale") {
    const Stamped old(1, "old"), late(2, "late");
    JoinedCell joined;
    CHECK(joined.version() == JoinedCell::nothing);
    const std::size_t first = joined.add(old.cell);
    CHECK(first == joined.version());
    CHECK(joined.add(old.cell) == joined.version());
    const std::size_t second = joined.add(late.cell);
    CHECK(second == joined.version());
    CHECK(first != joined.version());
    CHECK(joined.add(old.cell) == JoinedCell::outdated);
    CHECK(joined.cell()->value == "late");
}

TEST_CASE("the greater value wins a join of cells with equal stamps in either order") {
    const Stamped a(1, "a"), b(1, "b");
    for (const bool a_first : {true, false}) {
        JoinedCell joined;
        const std::size_t first_answer = joined.add(a_first ? a.cell : b.cell);
        const std::size_t second_answer = joined.add(a_first ? b.cell : a.cell);
        CHECK(first_answer != second_answer);
        CHECK((a_first ? second_answer : first_answer) == joined.version());
        CHECK(joined.cell()->value == "b");
    }
}
