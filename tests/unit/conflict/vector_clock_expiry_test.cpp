// Tests the deadlines of siblings in conflict::VectorClock.
#include <kvilt/conflict/vector_clock.hpp>
#include <kvilt/testing/laws/conflict.hpp>

#include <doctest/doctest.h>

using namespace kvilt;
using namespace kvilt::testing;
using laws::detail::OwnedCell;
using laws::detail::same_cell;
using Clocks = conflict::VectorClock<>;

namespace {

// Node 1, in incarnation 2, adds a sibling to `cell`.
OwnedCell with_sibling(const OwnedCell& cell, Bytes value, Deadline deadline) {
    const Cell present = cell.cell();
    const WriteStamp by{.node = {1}, .incarnation = 2, .deadline = deadline};
    std::string scratch;
    return OwnedCell(
        Clocks::write(cell.stamp.empty() ? nullptr : &present, {}, by, RecordKind::put, value, scratch).value());
}

} // namespace

TEST_CASE("the deadline of a sibling is encoded as documented in docs/formats/stamps.md") {
    const OwnedCell cell = with_sibling(with_sibling({}, "tea", 0x1112131415161718), "milk", no_deadline);
    CHECK(cell.stamp == std::string("\x03\x01\x02\x02"
                                    "\x80\x80\x01\x01\x03\x18\x17\x16\x15\x14\x13\x12\x11"
                                    "\0\0\x04",
                                    20));
    CHECK(cell.value == "teamilk");
    CHECK(Clocks::well_formed(cell.cell()));
    CHECK_FALSE(Clocks::well_formed({RecordKind::put, cell.stamp.substr(0, 16), "tea"}));
    CHECK_FALSE(Clocks::well_formed({RecordKind::put, cell.stamp.substr(0, 9) + std::string(8, '\xff'), "tea"}));
}

TEST_CASE("expired() removes only the expired siblings and no join restores them") {
    const OwnedCell all = with_sibling(with_sibling(with_sibling({}, "a", 200), "b", 100), "c", 300);
    CHECK(Clocks::deadline(all.cell()) == 100);
    CHECK(Clocks::last_deadline(all.cell()) == 300);
    std::string scratch;
    const OwnedCell rest(Clocks::expired(all.cell(), 199, scratch));
    CHECK(rest.value == "ac");
    CHECK(Clocks::deadline(rest.cell()) == 200);
    CHECK(same_cell(Clocks::join(all.cell(), rest.cell(), scratch), rest.cell()));
    CHECK(Clocks::deadline(Clocks::pruned(rest.cell(), scratch)) == 200);
    CHECK(Clocks::values(Clocks::expired(all.cell(), 300, scratch)) == 0);
}
