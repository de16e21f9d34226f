// Tests the cell encoding of VectorClock against the documented format, a set-based model and malformed input.
#include <kvilt/conflict/vector_clock.hpp>
#include <kvilt/testing/laws/conflict.hpp>

#include <doctest/doctest.h>

#include "seed.hpp"
#include "vector_model.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using Clock = conflict::VectorClock<>;
using laws::detail::OwnedCell;
using laws::detail::same_cell;
using laws::detail::TestRandom;

namespace {

OwnedCell written(const OwnedCell* present, Bytes context, const WriteStamp& by, RecordKind kind, Bytes value) {
    std::string scratch;
    const Cell there = present == nullptr ? Cell{} : present->cell();
    return OwnedCell(Clock::write(present == nullptr ? nullptr : &there, context, by, kind, value, scratch).value());
}

bool well_formed(Bytes stamp, Bytes value) { return Clock::well_formed({RecordKind::put, stamp, value}); }

std::string bytes(std::initializer_list<int> list) {
    std::string made;
    for (const int each : list) made += static_cast<char>(each);
    return made;
}

// Damages bytes: changes, removes, inserts or duplicates some of them.
std::string corrupted(std::string bytes, TestRandom& random) {
    for (std::size_t times = 1 + random.below(3); times > 0; --times) {
        const std::size_t at = random.below(bytes.size() + 1);
        switch (random.below(4)) {
        case 0:
            if (at < bytes.size()) bytes[at] = static_cast<char>(bytes[at] ^ (1 << random.below(8)));
            break;
        case 1:
            bytes.erase(at, 1 + random.below(3));
            break;
        case 2:
            bytes.insert(at, 1, static_cast<char>(random.next()));
            break;
        default:
            bytes.insert(at, bytes.substr(at, random.below(6)));
        }
    }
    return bytes;
}

// Checks that a cell that well_formed accepts behaves like any cell, and that nothing reads outside of it.
std::string check_hostile(const OwnedCell& hostile, const OwnedCell& good) {
    std::string scratch, other_room, third_room;
    const Cell cell = hostile.cell();
    if (!Clock::well_formed(cell)) return {};
    if (!same_cell(VectorModel::of(cell).cell().cell(), cell)) return "it has another form too";
    std::string wrong = laws::detail::check_cell<Clock>(cell);
    if (wrong.empty()) wrong = laws::detail::check_pair<Clock>(cell, good.cell());
    if (wrong.empty()) wrong = laws::detail::check_triple<Clock>(good.cell(), cell, cell);
    if (!wrong.empty()) return wrong;
    const auto left = Clock::write(&cell, Clock::context(good.cell()), {.node = {1}, .incarnation = 1, .time = 1 << 20},
                                   RecordKind::put, "v", scratch);
    if (left && !Clock::covers(*left, cell)) return "a write does not cover the current cell";
    return left && !Clock::well_formed(*left) ? "write() returns a malformed cell" : "";
}

} // namespace

TEST_CASE("stamps and contexts are as documented in docs/formats/stamps.md") {
    const WriteStamp by{.node = {1}, .incarnation = 2};
    const OwnedCell tea = written(nullptr, "", by, RecordKind::put, "tea");
    CHECK(tea.stamp == bytes({3, 1, 2, 1, 0, 0, 3}));
    CHECK(tea.value == "tea");
    CHECK(Clock::context(tea.cell()) == bytes({1, 2, 1}));

    const OwnedCell both = written(&tea, "", {.node = {300}, .incarnation = 1, .time = 6}, RecordKind::put, "milk");
    CHECK(both.stamp == bytes({7, 1, 2, 1, 0xac, 2, 1, 7, 0, 0, 3, 1, 0, 4}));
    CHECK(both.value == "teamilk");

    const OwnedCell more = written(&both, "", by, RecordKind::put, "");
    CHECK(more.stamp == bytes({7, 1, 2, 2, 0xac, 2, 1, 7, 0, 1, 3, 0, 0, 0, 1, 0, 4}));
    CHECK(more.value == "teamilk");

    const OwnedCell erased = written(&both, Clock::context(both.cell()), by, RecordKind::tombstone, "");
    CHECK(erased.stamp == bytes({7, 1, 2, 1, 0xac, 2, 1, 7}));
    CHECK(erased.value == "");
}

TEST_CASE("the test model reads and writes the same bytes") {
    TestRandom random(1);
    for (int i = 0; i < 300; ++i) {
        const OwnedCell cell = VectorModel::random(random).cell();
        REQUIRE(Clock::well_formed(cell.cell()));
        CHECK(same_cell(VectorModel::of(cell.cell()).cell().cell(), cell.cell()));
        CHECK(Clock::context(cell.cell()) == VectorModel::of(cell.cell()).context());
    }
}

TEST_CASE("random cells join like the sets of the model and satisfy the laws") {
    for_each_seed(campaign_seeds(60), [](std::uint64_t seed) {
        TestRandom random(seed);
        std::vector<OwnedCell> cells;
        for (int i = 0; i < 12; ++i) cells.push_back(VectorModel::random(random).cell());
        std::string wrong = laws::check_conflict<Clock>(cells);
        for (const OwnedCell& a : cells)
            for (const OwnedCell& b : cells) {
                std::string scratch;
                const OwnedCell sets = VectorModel::join(VectorModel::of(a.cell()), VectorModel::of(b.cell())).cell();
                if (!same_cell(Clock::join(a.cell(), b.cell(), scratch), sets.cell()))
                    wrong += "not what the sets give";
            }
        CHECK_MESSAGE(wrong == "", replay(seed));
        return wrong.empty();
    });
}

TEST_CASE("only the canonical form of a cell is well formed") {
    CHECK(well_formed(bytes({3, 1, 2, 1, 0, 0, 3}), "tea"));
    CHECK(well_formed(bytes({0}), ""));                                       // an empty vector
    CHECK_FALSE(well_formed("", ""));                                         // no stamp
    CHECK_FALSE(Clock::well_formed({RecordKind::tombstone, bytes({0}), ""})); // such a tombstone would contain nothing
    CHECK_FALSE(well_formed(bytes({4, 1, 2, 1, 0, 0, 3}), "tea"));            // a vector that ends inside an entry
    CHECK_FALSE(well_formed(bytes({9, 1, 2, 1, 0, 0, 3}), "tea"));            // a vector that ends behind the stamp
    CHECK_FALSE(well_formed(bytes({3, 1, 2, 1, 0, 0, 3}), "te"));             // the value is too short
    CHECK_FALSE(well_formed(bytes({3, 1, 2, 1, 0, 0, 3}), "teas"));           // the value is too long
    CHECK_FALSE(well_formed(bytes({3, 1, 2, 1, 0, 0}), ""));                  // half of a sibling
    CHECK_FALSE(well_formed(bytes({3, 1, 2, 1, 1, 0, 0}), ""));               // an index outside the vector
    CHECK_FALSE(well_formed(bytes({3, 1, 2, 1, 0, 1, 0}), ""));               // dot 0
    CHECK_FALSE(well_formed(bytes({3, 1, 2, 0}), ""));                        // counter 0
    CHECK_FALSE(well_formed(bytes({3, 1, 2, 2, 0, 0, 0, 0, 1, 0}), ""));      // dots in descending order
    CHECK_FALSE(well_formed(bytes({3, 1, 2, 2, 0, 0, 0, 0, 0, 0}), ""));      // a duplicate dot
    CHECK_FALSE(well_formed(bytes({6, 1, 2, 1, 1, 1, 1}), ""));               // actors in descending order
    CHECK_FALSE(well_formed(bytes({6, 1, 2, 1, 1, 2, 1}), ""));               // a duplicate actor
    CHECK_FALSE(well_formed(bytes({4, 1, 2, 0x81, 0}), ""));                  // varints that are not minimal
    CHECK_FALSE(well_formed(bytes({0x80, 0}), ""));                           //
    CHECK_FALSE(well_formed(bytes({7, 0xff, 0xff, 0xff, 0xff, 0xf, 2, 1}), ""));  // no_node
    CHECK_FALSE(well_formed(bytes({7, 1, 0x80, 0x80, 0x80, 0x80, 0x10, 1}), "")); // an incarnation of 33 bits
    CHECK_FALSE(well_formed(bytes({12, 1, 1, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 1}), "")); // 2^63
}

TEST_CASE("a context that no read could have returned is rejected") {
    std::string scratch;
    for (const std::string& context : {bytes({1}), bytes({1, 2}), bytes({1, 2, 0}), bytes({1, 2, 1, 1, 2, 1}),
                                       bytes({1, 2, 0x81, 0}), std::string("hello"), std::string(64, '\xff')}) {
        const auto refused = Clock::write(nullptr, context, {.node = {7}}, RecordKind::put, "v", scratch);
        REQUIRE_FALSE(refused);
        CHECK(refused.error() == Errc::invalid_argument);
    }
}

TEST_CASE("random and corrupt bytes are rejected or behave like a cell") {
    std::size_t accepted = 0, refused = 0;
    for_each_seed(campaign_seeds(2'000), [&](std::uint64_t seed) {
        TestRandom random(seed);
        const OwnedCell good = VectorModel::random(random).cell();
        OwnedCell hostile = VectorModel::random(random).cell();
        if (random.one_in(8)) {
            hostile.stamp.clear();
            for (std::size_t left = random.below(40); left > 0; --left)
                hostile.stamp += static_cast<char>(random.below(random.one_in(2) ? 256 : 4));
        } else {
            hostile.stamp = corrupted(hostile.stamp, random);
            if (random.one_in(4)) hostile.value = corrupted(hostile.value, random);
        }
        ++(Clock::well_formed(hostile.cell()) ? accepted : refused);
        std::string wrong = check_hostile(hostile, good);
        std::string scratch;
        const std::string context = corrupted(Clock::context(good.cell()), random);
        const Cell there = good.cell();
        const auto left = Clock::write(&there, context, {.node = {1}, .incarnation = 1, .time = 1 << 20},
                                       RecordKind::put, "v", scratch);
        if (left && !Clock::well_formed(*left)) wrong += "a context makes a write leave what is not well formed";
        // Even without the check by well_formed, nothing may be read outside of the bytes.
        static_cast<void>(Clock::values(hostile.cell()));
        static_cast<void>(Clock::covers(hostile.cell(), good.cell()));
        static_cast<void>(Clock::join(hostile.cell(), good.cell(), scratch));
        CHECK_MESSAGE(wrong == "", replay(seed));
        return wrong.empty();
    });
    MESSAGE(accepted << " damaged cells were well formed, " << refused << " were not");
}
