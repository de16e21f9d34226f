#include <kvilt/conflict/expiring.hpp>
#include <kvilt/testing/laws/conflict.hpp>

#include <doctest/doctest.h>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

struct Early : conflict::Expiring { // a value has a microsecond less than is left
    static std::chrono::microseconds ttl(Deadline deadline, Deadline now) noexcept {
        const auto left = Expiring::ttl(deadline, now);
        return left == forever || left.count() == 0 ? left : left - std::chrono::microseconds(1);
    }
};

struct NothingLasts : conflict::Expiring { // a value without a deadline has no time left
    static std::chrono::microseconds ttl(Deadline deadline, Deadline now) noexcept {
        return Expiring::ttl(deadline == no_deadline ? now : deadline, now);
    }
};

} // namespace

TEST_CASE("Expiring satisfies the TTL laws") { CHECK(laws::check_conflict<conflict::Expiring>() == ""); }

TEST_CASE("the laws catch a policy that expires values early") { CHECK(laws::check_conflict<Early>() != ""); }

TEST_CASE("the laws catch a policy that expires values without a deadline") {
    CHECK(laws::check_conflict<NothingLasts>() == "ttl() is not longest for a value that never expires");
}

TEST_CASE("a stamp takes eight bytes with a deadline and none without") {
    CHECK(DeadlineStamp(no_deadline).bytes().empty());
    const DeadlineStamp stamp(0x0102030405060708);
    CHECK(stamp.bytes() == "\x08\x07\x06\x05\x04\x03\x02\x01");
    CHECK(DeadlineStamp::read({.stamp = stamp.bytes()}) == 0x0102030405060708);
}
