// Shows what strict quorums guarantee at each step towards the linearizable mode.
#include <kvilt/conflict/last_write_wins.hpp>

#include "ring_campaign.hpp"

using namespace kvilt;
using OneClock = conflict::LastWriteWins<clocks::ProcessWide>;
using Ring = ring::Of<OneClock, replication::Quorum<3, 2, 2>>;
using Single = ring::Of<OneClock, replication::Quorum<3, 1, 1>>;

namespace {

auto without_faults(ReadRepair repair) {
    return [repair](std::uint64_t seed) {
        auto options = ring::without_faults<Ring>(seed);
        options.setting.replication.read_repair = repair;
        return options;
    };
}
auto with_faults(ReadRepair repair) {
    return [repair](std::uint64_t seed) {
        auto options = ring::with_faults<Ring>(seed);
        options.setting.replication.read_repair = repair;
        return options;
    };
}

} // namespace

TEST_CASE("quorums that do not intersect are not regular even without faults") {
    ring::expect_violation<Single>({.make = [](std::uint64_t seed) { return ring::without_faults<Single>(seed); },
                                    .promise = ring::regular,
                                    .seeds = 300},
                                   30);
}

TEST_CASE("quorums that intersect are not linearizable even if one clock stamps all writes") {
    ring::expect_violation<Ring>(
        {.make = without_faults(ReadRepair::none), .promise = ring::only_linearizable, .seeds = 3'000});
}

TEST_CASE("asynchronous read repair does not make quorums linearizable") {
    ring::expect_violation<Ring>(
        {.make = without_faults(ReadRepair::after), .promise = ring::only_linearizable, .seeds = 6'000});
}

TEST_CASE("blocking read repair makes quorums linearizable under all faults given a single clock") {
    ring::expect_no_violation<Ring>(
        {.make = with_faults(ReadRepair::before), .promise = ring::linearizable, .seeds = 1'000});
}

TEST_CASE("intersecting quorums are regular under all faults") {
    ring::expect_no_violation<Ring>({.make = with_faults(ReadRepair::none), .promise = ring::regular, .seeds = 700});
    ring::expect_no_violation<Ring>({.make = with_faults(ReadRepair::after), .promise = ring::regular, .seeds = 700});
}
