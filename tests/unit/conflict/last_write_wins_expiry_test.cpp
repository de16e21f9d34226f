#include <kvilt/conflict/last_write_wins.hpp>
#include <kvilt/testing/laws/conflict.hpp>

#include <doctest/doctest.h>

#include "seed.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using laws::detail::OwnedCell;
using laws::detail::same_cell;
using Lww = conflict::LastWriteWins<>;

namespace {

OwnedCell stamped(WriteStamp by, Deadline deadline, Bytes value, RecordKind kind = RecordKind::put) {
    std::string scratch;
    by.deadline = deadline;
    return OwnedCell(Lww::write(nullptr, {}, by, kind, value, scratch).value());
}

// A wrong policy: a value beats the tombstone that took its place.
struct Returns : Lww {
    static Cell join(const Cell& a, const Cell& b, std::string&) { return covers(a, b) ? a : b; }
    static bool covers(const Cell& a, const Cell& b) {
        const bool same_write = a.stamp.substr(0, 12) == b.stamp.substr(0, 12);
        return same_write && values(a) != values(b) ? values(a) > values(b) : Lww::covers(a, b);
    }
};

} // namespace

TEST_CASE("the stamps of LastWriteWins are as documented in docs/formats/stamps.md") {
    const WriteStamp by{.node = {3}, .time = 0x0102030405060708};
    const OwnedCell put = stamped(by, 0x1112131415161718, "v");
    CHECK(put.stamp == std::string("\x08\x07\x06\x05\x04\x03\x02\x01\x03\0\0\0"
                                   "\x18\x17\x16\x15\x14\x13\x12\x11\0",
                                   21));
    CHECK(put.value == "v");
    CHECK(Lww::deadline(put.cell()) == 0x1112131415161718);
    CHECK(Lww::context(put.cell()) == "");
    const OwnedCell stays = stamped(by, no_deadline, "v");
    CHECK(stays.stamp == std::string("\x08\x07\x06\x05\x04\x03\x02\x01\x03\0\0\0\0", 13));
    CHECK(Lww::deadline(stays.cell()) == no_deadline);
}

TEST_CASE("an expired value becomes the tombstone of an erase with the same timestamp") {
    std::string scratch;
    const WriteStamp by{.node = {3}, .time = 7};
    const OwnedCell value = stamped(by, 100, "v");
    const Cell expired = Lww::expired(value.cell(), 100, scratch);
    CHECK(same_cell(expired, stamped(by, no_deadline, "", RecordKind::tombstone).cell()));
    std::string other;
    CHECK(same_cell(Lww::join(value.cell(), expired, other), expired));
    const OwnedCell later = stamped({.node = {1}, .time = 8}, 100, "w");
    CHECK(same_cell(Lww::join(later.cell(), expired, other), later.cell()));
}

TEST_CASE("malformed stamps with deadlines are rejected") {
    const std::string stamp = stamped({.node = {3}, .time = 7}, 100, "v").stamp;
    CHECK(Lww::well_formed({RecordKind::put, stamp, "v"}));
    CHECK_FALSE(Lww::well_formed({RecordKind::tombstone, stamp, ""}));
    CHECK_FALSE(Lww::well_formed({RecordKind::put, stamp.substr(1), "v"}));
    CHECK_FALSE(Lww::well_formed({RecordKind::put, stamp.substr(0, 20) + '\1', ""})); // a tombstone has no deadline
    CHECK_FALSE(Lww::well_formed({RecordKind::put, stamp.substr(0, 12) + std::string(8, '\xff') + '\0', "v"}));
    std::string scratch;
    CHECK(Lww::write(nullptr, "context", {}, RecordKind::put, "v", scratch).error() == Errc::invalid_argument);
}

TEST_CASE("LastWriteWins satisfies the laws") {
    for_each_seed(fewer_if_sanitized(12), [](std::uint64_t seed) {
        const std::string wrong = laws::check_conflict<Lww>(seed);
        CHECK_MESSAGE(wrong == "", replay(seed));
        return wrong.empty();
    });
}

TEST_CASE("the laws catch a policy that resurrects an expired value") {
    CHECK(laws::check_conflict<Returns>(1).starts_with("the tombstone of an expired value does not cover the value"));
}
