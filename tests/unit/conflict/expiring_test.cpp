#include <kvilt/conflict/expiring.hpp>

#include <doctest/doctest.h>

using namespace kvilt;
using namespace kvilt::ext;

TEST_CASE("rewriting a value with its remaining TTL keeps its deadline") {
    for (const Deadline now : {Deadline{1}, Deadline{1'700'000'000'000'000}}) {
        CHECK(kvilt::detail::ttl_until(no_deadline, now) == forever);
        CHECK(kvilt::detail::ttl_until(now, now + 1).count() == 0);
        for (const Deadline left : {Deadline{0}, Deadline{1}, Deadline{3'600'000'000}}) {
            const kvilt::detail::ExpiringWriteOptions options{.expires_in = kvilt::detail::ttl_until(now + left, now)};
            CHECK(options.has_deadline());
            CHECK(options.deadline(now) == now + left);
        }
    }
}

TEST_CASE("a stamp takes eight bytes with a deadline and none without") {
    CHECK(DeadlineStamp(no_deadline).bytes().empty());
    const DeadlineStamp stamp(0x0102030405060708);
    CHECK(stamp.bytes() == "\x08\x07\x06\x05\x04\x03\x02\x01");
    CHECK(DeadlineStamp::read({.stamp = stamp.bytes()}) == 0x0102030405060708);
}
