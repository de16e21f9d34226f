// Simulates vector clocks on a ring. No acknowledged value may be lost, and no erased value may reappear.
#include "ring_campaign.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using planted::Bug;
using Ring = ring::Of<conflict::VectorClock<>, replication::Quorum<3, 2, 2>>;
using Fate = sim::detail::RingNetwork::Fate;

namespace {

ring::Options<Ring> with_faults(std::uint64_t seed) {
    auto options = ring::with_faults<Ring>(seed);
    options.clients.erase_percent = 20;
    planted::VectorClock::prunes_eagerly = true;
    return options;
}

} // namespace

// Also checks that no value is shown together with one that replaced it: siblings are always concurrent writes.
TEST_CASE("under all faults an acknowledged value disappears only if a client read and replaced it") {
    ring::expect_no_violation<Ring>({.make = with_faults, .promise = ring::keeps_siblings, .seeds = 1'500});
}

TEST_CASE("planted bug: a join drops a sibling") {
    planted::bug = Bug::drops_a_sibling;
    ring::expect_violation<Ring>({.make = with_faults, .promise = ring::safe, .seeds = 300});
    planted::bug = Bug::none;
}

TEST_CASE("planted bug: a version vector is pruned before all replicas agree") {
    planted::bug = Bug::prunes_at_once;
    ring::expect_violation<Ring>({.make = with_faults, .promise = ring::keeps_siblings, .seeds = 300});
    planted::bug = Bug::none;
}

TEST_CASE("planted bug: the network duplicates updates") {
    ring::expect_violation<Ring>({.make =
                                      [](std::uint64_t seed) {
                                          auto options = with_faults(seed);
                                          options.link.tail_delay = 8ms;
                                          options.tamper = [](sim::detail::OwnedMessage& sent) {
                                              const bool update = sent.message().kind == MessageKind::update;
                                              return update ? Fate::duplicate : Fate::send;
                                          };
                                          return options;
                                      },
                                  .promise = ring::safe,
                                  .seeds = 300});
}
