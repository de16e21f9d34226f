// Transactions on presets::Mirrored, and within a partition on presets::DynamoDb, are strictly serializable and atomic
// under faults. KVILT_HISTORIES sets the number of histories for each, and KVILT_SEED runs a single one.
#include <kvilt/ring/presets.hpp>

#include <doctest/doctest.h>

#include "../../../from_environment.hpp"
#include "commit_history.hpp"

namespace {

using namespace commits;

template <class S>
void run_histories(std::uint64_t usual) {
    const std::uint64_t chosen = from_environment("KVILT_SEED", 0);
    const std::uint64_t first = chosen != 0 ? chosen : from_environment("KVILT_FIRST_SEED", 1);
    const std::uint64_t histories = chosen != 0 ? 1 : from_environment("KVILT_HISTORIES", usual);
    Counts counts;
    int violations = 0;
    for (std::uint64_t seed = first; seed < first + histories && violations < 8; ++seed)
        if (const std::string violation = History<S>(seed, Bug::none, counts).run(); !violation.empty()) {
            ++violations;
            FAIL_CHECK("KVILT_SEED=" << seed << ": " << violation);
        }
    MESSAGE(histories << " histories: " << counts.commits << " commits, " << counts.conflicts << " conflicts, "
                      << counts.unknown << " unknown outcomes, " << counts.full << " refusals for space, "
                      << counts.power_losses << " power losses, " << counts.moves << " moves, " << counts.rebuilds
                      << " replaced disks, " << counts.expiries << " expiries, " << counts.clock_steps
                      << " clock steps, " << counts.truncations << " log truncations, " << counts.resume_points
                      << " catch-ups with a resume point, " << counts.rollbacks << " catch-ups rolled back");
    for (const std::uint64_t count : {counts.commits, counts.conflicts, counts.unknown, counts.moves, counts.full,
                                      counts.expiries, counts.clock_steps, counts.truncations, counts.resume_points})
        if (histories >= 50) CHECK(count != 0);
}

TEST_CASE("histories on Mirrored have no anomaly") { run_histories<presets::Mirrored>(100); }

// Each history opens, repairs and moves all slots, so most of them run on a ring with fewer.
using SmallDynamoDb = Store<memtable::Art<threads::Many>, log::Written, presets::DynamoDb::Composition::Table,
                            partition::Slots<8>, replication::LeaderFollower<3>, conflict::Overwrite>;

TEST_CASE("histories within a partition of a small DynamoDb have no anomaly") { run_histories<SmallDynamoDb>(50); }

TEST_CASE("histories within a partition of the preset DynamoDb have no anomaly") {
    run_histories<presets::DynamoDb>(2);
}

void expect_found(std::initializer_list<Bug> bugs) {
    for (const Bug bug : bugs) {
        Counts counts;
        std::string violation;
        std::uint64_t seed = 0;
        while (violation.empty() && seed < 3'000) violation = History<presets::Mirrored>(++seed, bug, counts).run();
        MESSAGE("bug " << static_cast<int>(bug) << ", seed " << seed << ": " << violation);
        CHECK(violation != "");
    }
}

TEST_CASE("the histories find planted bugs in the commit protocol") {
    using enum Bug;
    expect_found({reads_not_validated, ranges_not_validated, values_not_compared, follower_stores_a_part,
                  sync_not_forwarded, diverged_writes_kept, log_entry_skipped, received_keys_not_logged,
                  clock_not_saved, resumes_without_wanted_keys, undo_log_lost, lease_before_majority});
}

TEST_CASE("hundreds of histories find the rare planted bugs" * doctest::skip(crash_every() > 1)) {
    expect_found({Bug::resumes_after_undone_write, Bug::copy_keeps_log});
}

} // namespace
