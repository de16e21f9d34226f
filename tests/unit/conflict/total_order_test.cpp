// Tests LastWriteWins and Version, the two policies that order all cells totally.
#include <kvilt/conflict/last_write_wins.hpp>
#include <kvilt/conflict/version.hpp>
#include <kvilt/testing/laws/conflict.hpp>

#include <doctest/doctest.h>

#include "seed.hpp"
#include <numeric>
#include <optional>

using namespace kvilt;
using namespace kvilt::testing;
using conflict::Version;
using laws::detail::OwnedCell;
using laws::detail::same_cell;
using Lww = conflict::LastWriteWins<>;

namespace {

// A wrong policy: with equal times, the first argument of join wins.
struct TiesByPlace : Lww {
    static Cell join(const Cell& a, const Cell& b, std::string&) {
        if (time(a) != time(b)) return time(a) < time(b) ? b : a;
        return node(a) < node(b) ? b : a;
    }
};
// A wrong policy: a tombstone always loses.
struct RevivesErased : Lww {
    static Cell join(const Cell& a, const Cell& b, std::string& scratch) {
        if (values(a) != values(b)) return values(a) == 0 ? b : a;
        return Lww::join(a, b, scratch);
    }
    static bool covers(const Cell& a, const Cell& b) {
        std::string scratch;
        return same_cell(join(a, b, scratch), a);
    }
};

// Wrong policies that differ only in the value that join() gives the winning stamp.
enum class JoinedValue { literal, of_loser, concatenated, invented };
template <JoinedValue joined, bool total>
struct JoinsValues : Lww {
    static constexpr Capabilities provides{};
    static constexpr bool total_order = total;
    static Cell join(const Cell& a, const Cell& b, std::string& scratch) {
        if (same_cell(a, b)) return a;
        Cell winner = Lww::covers(a, b) ? a : b;
        const Bytes lost = Lww::covers(a, b) ? b.value : a.value;
        scratch = joined == JoinedValue::concatenated ? std::string(winner.value).append(lost) : "z";
        winner.value = joined == JoinedValue::literal ? Bytes("z") : joined == JoinedValue::of_loser ? lost : scratch;
        return winner;
    }
    static bool covers(const Cell& a, const Cell& b) {
        std::string scratch;
        return same_cell(join(a, b, scratch), a);
    }
};
struct AcceptsTombstones : Lww {
    static bool well_formed(const Cell&) { return true; }
};

template <class C>
OwnedCell stamped(const WriteStamp& by, RecordKind kind, Bytes value, const OwnedCell* present = nullptr) {
    std::string scratch;
    const Cell there = present == nullptr ? Cell{} : present->cell();
    const std::string context = present == nullptr ? std::string() : C::context(there);
    return OwnedCell(C::write(present == nullptr ? nullptr : &there, context, by, kind, value, scratch).value());
}

// Applies all cells to each replica in another order. Returns "" if all replicas are equal afterwards.
template <class C>
std::string converge(const std::vector<OwnedCell>& cells) {
    std::vector<std::size_t> order; // each cell is delivered twice
    for (std::size_t i = 0; i < cells.size(); ++i) order.insert(order.end(), 2, i);
    std::optional<OwnedCell> first;
    do {
        OwnedCell copy = cells[order.front()];
        for (const std::size_t next : order) {
            std::string scratch;
            copy = OwnedCell(C::join(copy.cell(), cells[next].cell(), scratch));
        }
        if (!first) first = copy;
        if (!same_cell(first->cell(), copy.cell())) return "two orders of delivery leave different copies";
    } while (std::next_permutation(order.begin(), order.end()));
    return {};
}

} // namespace

TEST_CASE("the stamps of LastWriteWins are as documented in docs/formats/stamps.md") {
    const OwnedCell put = stamped<Lww>({.node = {3}, .time = 0x0102030405060708}, RecordKind::put, "v");
    CHECK(put.stamp == std::string("\x08\x07\x06\x05\x04\x03\x02\x01\x03\0\0\0\0", 13));
    CHECK(put.value == "v");
    CHECK(put.kind == RecordKind::put);
    const OwnedCell erased = stamped<Lww>({.node = {3}, .time = 1}, RecordKind::tombstone, "");
    CHECK(erased.stamp == std::string("\1\0\0\0\0\0\0\0\3\0\0\0\1", 13));
    CHECK(erased.kind == RecordKind::put);
    CHECK(Lww::values(erased.cell()) == 0);
    CHECK(Lww::time(put.cell()) == 0x0102030405060708);
    CHECK(Lww::context(put.cell()) == "");
}

TEST_CASE("last-write-wins breaks timestamp ties by node then tombstone then value") {
    const std::vector<OwnedCell> ascending{stamped<Lww>({.node = {9}, .time = 1}, RecordKind::put, "z"),
                                           stamped<Lww>({.node = {1}, .time = 2}, RecordKind::put, "y"),
                                           stamped<Lww>({.node = {2}, .time = 2}, RecordKind::put, "a"),
                                           stamped<Lww>({.node = {2}, .time = 2}, RecordKind::put, "b"),
                                           stamped<Lww>({.node = {2}, .time = 2}, RecordKind::tombstone, "")};
    std::string scratch;
    for (std::size_t i = 0; i < ascending.size(); ++i)
        for (std::size_t j = 0; j < ascending.size(); ++j) {
            const Cell won = Lww::join(ascending[i].cell(), ascending[j].cell(), scratch);
            CHECK(same_cell(won, ascending[std::max(i, j)].cell()));
            CHECK(Lww::covers(ascending[i].cell(), ascending[j].cell()) == (j <= i));
        }
}

TEST_CASE("LastWriteWins and Version converge under any delivery order and with duplicates") {
    CHECK(converge<Lww>({stamped<Lww>({.node = {1}, .time = 5}, RecordKind::put, "a"),
                         stamped<Lww>({.node = {1}, .time = 5}, RecordKind::put, "b"),
                         stamped<Lww>({.node = {1}, .time = 5}, RecordKind::tombstone, ""),
                         stamped<Lww>({.node = {2}, .time = 4}, RecordKind::put, "c"),
                         stamped<Lww>({.node = {0}, .time = 5}, RecordKind::put, "d")}) == "");
    const OwnedCell first = stamped<Version>({.node = {1}, .incarnation = 1}, RecordKind::put, "first");
    CHECK(converge<Version>({first, stamped<Version>({.node = {1}, .incarnation = 1}, RecordKind::put, "a", &first),
                             stamped<Version>({.node = {1}, .incarnation = 2}, RecordKind::put, "b", &first),
                             stamped<Version>({.node = {1}, .incarnation = 2}, RecordKind::tombstone, "", &first)}) ==
          "");
    CHECK(converge<TiesByPlace>({stamped<Lww>({.node = {1}, .time = 5}, RecordKind::put, "a"),
                                 stamped<Lww>({.node = {1}, .time = 5}, RecordKind::put, "b")}) != "");
}

TEST_CASE("one racing write survives and each lost write is counted where it arrives") {
    const std::vector<OwnedCell> racing{stamped<Lww>({.node = {0}, .time = 10}, RecordKind::put, "a"),
                                        stamped<Lww>({.node = {1}, .time = 11}, RecordKind::put, "b"),
                                        stamped<Lww>({.node = {2}, .time = 12}, RecordKind::put, "c")};
    std::size_t losses = 0;
    OwnedCell copy = racing[2];
    for (const OwnedCell& write : racing) {
        std::string scratch;
        if (!Lww::covers(write.cell(), copy.cell())) ++losses;
        copy = OwnedCell(Lww::join(copy.cell(), write.cell(), scratch));
    }
    CHECK(losses == 2);
    CHECK(copy.value == "c");
}

TEST_CASE("LastWriteWins rejects any context because it never returns one") {
    std::string scratch;
    const auto refused = Lww::write(nullptr, "x", {}, RecordKind::put, "v", scratch);
    REQUIRE_FALSE(refused);
    CHECK(refused.error() == Errc::invalid_argument);
}

TEST_CASE("the stamps and contexts of Version are as documented in docs/formats/stamps.md") {
    const OwnedCell first = stamped<Version>({.node = {3}, .incarnation = 2}, RecordKind::put, "v");
    CHECK(first.stamp == std::string("\1\0\0\0\0\0\0\0\3\0\0\0\2\0\0\0\0", 17));
    CHECK(Version::context(first.cell()) == first.stamp.substr(0, 16));
    const OwnedCell erased = stamped<Version>({.node = {4}, .incarnation = 1}, RecordKind::tombstone, "", &first);
    CHECK(erased.stamp == std::string("\2\0\0\0\0\0\0\0\4\0\0\0\1\0\0\0\1", 17));
    CHECK(Version::values(erased.cell()) == 0);
    CHECK(Version::version(erased.cell()) == 2);
}

TEST_CASE("a write must name the current version and the error gives both versions and the fix") {
    std::string scratch;
    const WriteStamp by{.node = {2}, .incarnation = 1};
    const OwnedCell first = stamped<Version>(by, RecordKind::put, "1");
    const OwnedCell second = stamped<Version>(by, RecordKind::put, "2", &first);
    const Cell present = second.cell();
    const auto stale = Version::write(&present, Version::context(first.cell()), by, RecordKind::put, "3", scratch);
    REQUIRE_FALSE(stale);
    CHECK(stale.error().message() == "write: version conflict: the current version is 2 of node 2 (incarnation 1), but "
                                     "the write expects 1 of node 2 "
                                     "(incarnation 1); read again and write with the context of that read");
    const auto blind = Version::write(&present, "", by, RecordKind::put, "3", scratch);
    REQUIRE_FALSE(blind);
    CHECK(blind.error() == Errc::conflict);
    CHECK(blind.error().message().find("the write expects none") != std::string::npos);
    CHECK(Version::write(nullptr, Version::context(present), by, RecordKind::put, "3", scratch).error() ==
          Errc::conflict);
    CHECK(Version::write(&present, "xyz", by, RecordKind::put, "3", scratch).error() == Errc::invalid_argument);
    CHECK(Version::write(&present, Version::context(present), by, RecordKind::put, "3", scratch));
}

TEST_CASE("a replica accepts exactly one of several racing writes with the same expected version") {
    const WriteStamp by{.node = {0}, .incarnation = 1};
    OwnedCell present = stamped<Version>(by, RecordKind::put, "start");
    const std::string context = Version::context(present.cell());
    std::size_t accepted = 0;
    for (int racer = 0; racer < 8; ++racer) {
        std::string scratch;
        const std::string value = std::to_string(racer);
        const OwnedCell before = present;
        const Cell there = before.cell();
        const auto left = Version::write(&there, context, by, RecordKind::put, value, scratch);
        if (left) present = OwnedCell(*left);
        accepted += left ? 1 : 0;
    }
    CHECK(accepted == 1);
    CHECK(present.value == "0");
}

TEST_CASE("an erased key accepts a write without context and its versions continue") {
    std::string scratch;
    const WriteStamp by{.node = {0}, .incarnation = 1};
    const OwnedCell first = stamped<Version>(by, RecordKind::put, "1");
    const OwnedCell erased = stamped<Version>(by, RecordKind::tombstone, "", &first);
    const Cell there = erased.cell();
    const auto left = Version::write(&there, "", by, RecordKind::put, "2", scratch);
    REQUIRE(left);
    CHECK(Version::version(*left) == 3);
    CHECK(Version::covers(*left, there));
}

TEST_CASE("malformed fixed-size stamps are rejected") {
    const std::string lww("\1\0\0\0\0\0\0\0\3\0\0\0\0", 13);
    CHECK(Lww::well_formed({RecordKind::put, lww, "v"}));
    CHECK_FALSE(Lww::well_formed({RecordKind::put, Bytes(lww).substr(1), "v"}));
    CHECK_FALSE(Lww::well_formed({RecordKind::put, lww + '\0', "v"}));
    CHECK_FALSE(Lww::well_formed({RecordKind::put, "", "v"}));
    CHECK_FALSE(Lww::well_formed({RecordKind::tombstone, lww, ""}));
    CHECK_FALSE(Lww::well_formed({RecordKind::put, lww.substr(0, 12) + '\2', ""}));
    CHECK_FALSE(Lww::well_formed({RecordKind::put, lww.substr(0, 12) + '\1', "v"}));
    const std::string version("\1\0\0\0\0\0\0\0\3\0\0\0\2\0\0\0\0", 17);
    CHECK(Version::well_formed({RecordKind::put, version, "v"}));
    CHECK_FALSE(Version::well_formed({RecordKind::put, Bytes(version).substr(1), "v"}));
    CHECK_FALSE(Version::well_formed({RecordKind::put, std::string(8, '\0') + version.substr(8), "v"})); // version 0
    CHECK_FALSE(Version::well_formed({RecordKind::put, std::string(8, '\xff') + version.substr(8), "v"}));
    CHECK_FALSE(Version::well_formed({RecordKind::put, version.substr(0, 16) + '\1', "v"}));
}

TEST_CASE("LastWriteWins and Version satisfy the laws") {
    for_each_seed(fewer_if_sanitized(12), [](std::uint64_t seed) {
        const std::string wrong = laws::check_conflict<Lww>(seed) +
                                  laws::check_conflict<conflict::LastWriteWins<clocks::ProcessWide>>(seed) +
                                  laws::check_conflict<Version>(seed);
        CHECK_MESSAGE(wrong == "", replay(seed));
        return wrong.empty();
    });
}

TEST_CASE("the laws catch a non-commutative join and a join that resurrects erased values") {
    std::string ties, revived;
    for (std::uint64_t seed = 1; seed <= 10; ++seed) {
        if (ties.empty()) ties = laws::check_conflict<TiesByPlace>(seed);
        if (revived.empty()) revived = laws::check_conflict<RevivesErased>(seed);
    }
    CHECK(ties.starts_with("join is not commutative"));
    CHECK(revived.starts_with("a later write does not replace an earlier one"));
}

TEST_CASE("the laws catch a join with the wrong value and a policy that accepts the engine's tombstones") {
    const std::vector cells{stamped<Lww>({.node = {0}, .incarnation = 1}, RecordKind::put, "a"),
                            stamped<Lww>({.node = {1}, .incarnation = 1}, RecordKind::put, "b")};
    CHECK(laws::check_conflict<Lww>(cells) == "");
    CHECK(laws::check_conflict<JoinsValues<JoinedValue::literal, true>>(cells) ==
          "the result of join() points outside its inputs and the scratch buffer");
    CHECK(laws::check_conflict<JoinsValues<JoinedValue::of_loser, true>>(cells) ==
          "join() returns neither input although total_order is true");
    CHECK(laws::check_conflict<JoinsValues<JoinedValue::concatenated, false>>(cells) ==
          "joining the result with one of its inputs changes it");
    CHECK(laws::check_conflict<JoinsValues<JoinedValue::invented, false>>(cells) ==
          "join() returns a value that is in neither input");
    CHECK(laws::check_conflict<AcceptsTombstones>(cells).starts_with("well_formed() accepts a RecordKind::tombstone"));
}

TEST_CASE("a key at the last version number accepts no further write") {
    std::string stamp, scratch;
    detail::coding::append(stamp, Version::version_max);
    stamp += std::string("\3\0\0\0\2\0\0\0\0", 9);
    const Cell last{RecordKind::put, stamp, "v"};
    REQUIRE(Version::well_formed(last));
    CHECK(Version::write(&last, Version::context(last), {.incarnation = 1}, RecordKind::put, "w", scratch).error() ==
          Errc::full);
}
