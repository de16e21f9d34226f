// Checks that an expired value never reappears on any read path in any composition, even after a crash or after the
// clock is set back.
#include <doctest/doctest.h>

#include "campaign.hpp"
#include "expiry_history.hpp"
#include "matrix.hpp"

using namespace kvilt;
using namespace kvilt::test_stores;
using history::ExpiryHistory;

namespace {

template <class... Policies>
using Expires = assemble<conflict::Expiring, Policies...>;

template <class S>
void check(const typename S::Options& options) {
    campaign::for_each_seed([&](std::uint64_t seed) {
        INFO(campaign::replay(seed));
        ExpiryHistory<S> history({.store = options, .seed = seed});
        CHECK(history.run(1'500) == "");
        CHECK(history.expired() > 100);
    });
}

} // namespace

TEST_CASE("expired values never reappear in an LSM tree") {
    check<ExpiringTree>({.memtable = {.entries_max = 40},
                         .log = {.segment_bytes_min = 4_KiB},
                         .table = {.file_bytes_max = 4_KiB, .level_bytes_base = 8_KiB}});
}

TEST_CASE("expired values never reappear in a multi-run LSM tree with a worker and no WAL") {
    check<Expires<memtable::SkipList<threads::Many>, table::Lsm<compaction::Tiered, reads::Mapped>>>(
        {.memtable = {.entries_max = 40}, .table = {.file_bytes_max = 4_KiB, .level_bytes_base = 8_KiB}});
}

TEST_CASE("expired values never reappear in a hash-indexed log") {
    check<ExpiringHashLog>({.log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB}});
}

TEST_CASE("expired values never reappear in a log with a worker") {
    check<SharedExpiringLog>({.log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB}});
}

TEST_CASE("expired values never reappear in an in-memory store") { check<Expires<memtable::Art<threads::Many>>>({}); }

TEST_CASE("expired values never reappear in a cache") { check<Expires<memtable::Cache<>>>({}); }

TEST_CASE("expired values never reappear in hash-sharded LSM trees") {
    check<HashShards<ExpiringTree>>({.memtable = {.entries_max = 20},
                                     .log = {.segment_bytes_min = 4_KiB},
                                     .table = {.file_bytes_max = 4_KiB, .level_bytes_base = 8_KiB},
                                     .partition = {.shards = 3}});
}

TEST_CASE("expired values never reappear in hash-sharded logs with workers and merged scans") {
    check<MergedShards<SharedExpiringLog>>(
        {.log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB}, .partition = {.shards = 3}});
}

TEST_CASE("expired values never reappear in in-memory shards") {
    check<Expires<memtable::Art<threads::Many>, partition::Range>>({.partition = {.splits = {"2", "4"}}});
    check<Expires<memtable::Cache<>, partition::HashMod>>({.partition = {.shards = 3}});
}

TEST_CASE("the checker catches a store whose expiry clock runs backwards") {
    std::size_t found = 0;
    for (std::uint64_t seed = 1; seed <= 5; ++seed)
        found +=
            ExpiryHistory<ExpiringTree>({.store = {}, .seed = seed, .loses_time = true}).run(1'500).empty() ? 0 : 1;
    CHECK(found > 0);
}
