// Interleaves the transactions of several clients at random on one thread and checks that they are serializable. For a
// longer test, set KVILT_CAMPAIGN to a number of runs or to `long`.
#include <doctest/doctest.h>

#include "../matrix.hpp"
#include "transactions.hpp"

using namespace transactions;
using namespace kvilt::test_stores;

namespace {

constexpr std::size_t clients = 4;

// Returns the first violation, or an empty string.
template <class S>
std::string interleave(S& store, const Begin& begin, std::uint64_t runs) {
    const std::uint64_t first = from_environment("KVILT_SEED", 1);
    std::uint64_t committed = 0;
    std::uint64_t conflicts = 0;
    for (std::uint64_t seed = first; seed < first + runs; ++seed) {
        erase_all(store);
        if (seed % 50 == 0) store.compact().value(); // so little is written that it does not begin by itself
        Shared shared;
        std::vector<Client> all;
        for (std::size_t n = 0; n < clients; ++n) all.emplace_back(begin, shared, mix(seed, n));
        sim::detail::DeterministicRandom random(mix(seed, clients));
        for (int step = 0; step < 60; ++step) all[random.below(clients)].step();
        History history;
        for (auto& client : all) {
            while (!client.idle()) client.step();
            history.insert(history.end(), client.history().begin(), client.history().end());
            conflicts += client.conflicts();
        }
        committed += history.size();
        const std::string violation = sim::detail::check_serializability(history);
        if (!violation.empty()) return violation + "; replay: KVILT_SEED=" + std::to_string(seed);
    }
    MESSAGE(committed << " transactions, " << conflicts << " conflicts");
    return {};
}

template <class S>
std::string play(S store, std::uint64_t runs = run_count(300)) {
    return interleave(store, real(store), runs);
}

std::string play_faulty(Anomaly planted) {
    ArtInMemory store;
    return interleave(store, faulty(store, planted), 300);
}

} // namespace

TEST_CASE("transactions in memory are serializable") { CHECK(play(ArtInMemory()) == ""); }

TEST_CASE("transactions are serializable during log cleaning") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    CHECK(play(BufferedLog::open("store", {.log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 4_KiB}},
                                 world.environment())
                   .value()) == "");
}

TEST_CASE("transactions in an LSM tree are serializable despite constant flushes") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    CHECK(play(Tree::open(
                   "store",
                   {.memtable = {.entries_max = 5}, .log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB}},
                   world.environment())
                   .value()) == "");
}

TEST_CASE("transactions across shards are serializable") {
    CHECK(play(SlotsInMemory({.partition = {.nodes = 3}})) == "");
    CHECK(play(RangeShards<SharedInMemory>(
              {.partition = {.splits = {key<std::uint64_t>(2), key<std::uint64_t>(4)}}})) == "");
}

TEST_CASE("the checker catches planted transaction anomalies") {
    CHECK(play_faulty(Anomaly::lost_update).starts_with("lost update: "));
    CHECK(play_faulty(Anomaly::write_skew).starts_with("not serializable: "));
    CHECK(play_faulty(Anomaly::phantom).starts_with("not serializable: "));
    CHECK(play_faulty(Anomaly::dirty_read) != "");
}
