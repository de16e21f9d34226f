// Simulates power loss and process crashes at every I/O call of a log.
#include <kvilt/log/buffered.hpp>
#include <kvilt/log/mapped.hpp>
#include <kvilt/log/written.hpp>
#include <kvilt/testing/laws/log_crash.hpp>

#include <doctest/doctest.h>

#include "../../from_environment.hpp"
#include <algorithm>

using namespace kvilt;
using namespace kvilt::testing;

TEST_CASE_TEMPLATE("after a crash at any point the log holds a prefix that includes every synced record", L,
                   log::Mapped, log::Written, log::Buffered) {
    const std::uint64_t chosen = from_environment("KVILT_SEED", 0);
    const std::uint64_t first = chosen == 0 ? 1 : chosen;
    for (std::uint64_t seed = first; seed < first + (chosen == 0 ? 2 : 1); ++seed) {
        const std::uint64_t every = std::min<std::uint64_t>(crash_every(), 12); // some logs make only few calls
        laws::LogCrashTester<L> crashes(seed, 40, every);
        CHECK(crashes.run() == "");
        CHECK(crashes.crashes() != 0);
        MESSAGE("seed " << seed << ": " << crashes.crashes() << " crashes");
    }
}
