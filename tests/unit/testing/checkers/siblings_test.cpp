#include <kvilt/testing/detail/checkers/lost_updates.hpp>
#include <kvilt/testing/detail/checkers/resurrection.hpp>
#include <kvilt/testing/detail/sim/random.hpp>

#include <doctest/doctest.h>

#include "../../seed.hpp"
#include "history_builders.hpp"
#include <chrono>

using namespace kvilt;
using namespace kvilt::testing;
using namespace history_builders;
using sim::detail::check_lost_updates;
using sim::detail::check_resurrection;
using sim::detail::SiblingOperations;

namespace {

// One replica with contexts: a write removes the values that its context covers and adds its own. With a bug, one write
// in 12 removes a value that the context does not cover, or keeps one that it covers.
struct SiblingRun {
    enum class Bug { none, drops, keeps };

    SiblingOperations operations{};
    ValueIds kept{};

    SiblingRun(std::uint64_t run_seed, Bug bug) {
        sim::detail::DeterministicRandom random(run_seed);
        std::vector<ValueIds> contexts(4);
        for (std::uint64_t n = 1; n <= 60; ++n) {
            const auto client = static_cast<std::uint32_t>(random.below(4));
            const std::uint64_t start_us = 100 * n;
            if (random.below(3) == 0) { // keeps the context for later, so that others write in between
                contexts[client] = kept;
                operations.push_back({read(client, no_value, start_us, start_us + 10), kept});
                continue;
            }
            const bool erases = random.below(6) == 0;
            const bool answered = random.below(8) != 0;
            Operation operation =
                erases ? erase(client, start_us, start_us + 150) : write(client, n, start_us, start_us + 150);
            if (!answered) operation = unknown(operation);
            operations.push_back({operation, contexts[client]});
            if (!answered && random.below(2) == 0) continue;
            const bool wrong = random.below(12) == 0;
            if (!(wrong && bug == Bug::keeps))
                std::erase_if(kept, [&](ValueId value) {
                    return std::find(contexts[client].begin(), contexts[client].end(), value) != contexts[client].end();
                });
            if (wrong && bug == Bug::drops) kept.clear();
            if (!erases) kept.push_back(n);
        }
    }
};

} // namespace

TEST_CASE("an acknowledged value stays until a client that has seen it replaces it") {
    const auto one = with_values(write(0, 1, 0, 10), {});
    const auto two = with_values(write(1, 2, 0, 10), {});
    CHECK(check_lost_updates({}, {}) == "");
    CHECK(check_lost_updates({one, two}, {1, 2}) == "");
    CHECK(check_lost_updates({one, two}, {2}) ==
          "lost update: client 0 writes 1, from 0 us to 10 us, but the value is missing at the end, and no "
          "write that had seen it replaced it");
    CHECK(check_lost_updates({one, two, with_values(write(0, 3, 20, 30), {1})}, {2, 3}) == "");
    CHECK(check_lost_updates({one, two, with_values(write(0, 3, 20, 30), {1})}, {3}) != "");
    CHECK(check_lost_updates({one, two, with_values(write(0, 3, 20, 30), {1, 2})}, {3}) == "");
    CHECK(check_lost_updates({one, with_values(erase(0, 20, 30), {1})}, {}) == "");
    CHECK(check_lost_updates({one, with_values(erase(0, 20, 30), {})}, {}) !=
          ""); // an erase without context covers nothing
}

TEST_CASE("an unanswered write may or may not have taken effect") {
    const auto one = with_values(write(0, 1, 0, 10), {});
    const auto lost = with_values(unknown(write(0, 2, 20, 30)), {1});
    CHECK(check_lost_updates({one, lost}, {1}) == "");
    CHECK(check_lost_updates({one, lost}, {2}) == "");
    CHECK(check_lost_updates({one, lost, with_values(write(1, 3, 40, 50), {2})}, {3}) == "");
    CHECK(check_lost_updates({one, with_values(failed(write(0, 2, 20, 30)), {1})}, {}) != "");
}

TEST_CASE("replaced values and values that were never written must not exist at the end") {
    const auto one = with_values(write(0, 1, 0, 10), {});
    CHECK(check_lost_updates({one, with_values(write(0, 2, 20, 30), {1})}, {1, 2})
              .ends_with("contains 1, which was superseded by: client 0 writes 2, from 20 us to 30 us, replacing {1}"));
    CHECK(check_lost_updates({one}, {1, 9}) == "the final state contains 9, which was never written");
    CHECK(check_lost_updates({with_values(write(0, 2, 20, 30), {1})}, {2}).ends_with("value 1 was never written"));
    CHECK(check_lost_updates({with_values(read(0, no_value, 0, 5), {1}), with_values(write(0, 1, 20, 30), {})}, {1})
              .ends_with("contains 1 before it was written"));
    CHECK(check_lost_updates({one, one}, {1}).ends_with("is written twice, but this checker requires unique values"));
    CHECK(check_lost_updates({with_values(write(0, no_value, 0, 10), {})}, {})
              .ends_with("value 0 is reserved for an absent key"));
}

TEST_CASE("a value that an erase covered must not be read again") {
    const auto one = with_values(write(0, 1, 0, 10), {});
    const auto two = with_values(write(1, 2, 5, 15), {});
    const auto gone = with_values(erase(0, 20, 30), {1});
    CHECK(check_resurrection({one, two, gone, with_values(read(2, no_value, 40, 50), {2})}) == "");
    CHECK(check_resurrection({one, two, gone, with_values(read(2, no_value, 25, 50), {1, 2})}) ==
          ""); // overlaps the erase
    CHECK(check_resurrection({one, two, gone, with_values(read(2, no_value, 40, 50), {2, 1})}) ==
          "resurrection: client 2 reads nothing, from 40 us to 50 us, returning {2, 1}, but earlier client 0 erases, "
          "from 20 us to 30 us");
    CHECK(check_resurrection(
              {one, with_values(unknown(erase(0, 20, 30)), {1}), with_values(read(2, no_value, 40, 50), {1})}) == "");
    CHECK(check_resurrection(
              {one, with_values(failed(erase(0, 20, 30)), {1}), with_values(read(2, no_value, 40, 50), {1})}) == "");
    CHECK(check_resurrection({one, with_values(unknown(erase(1, 20, 25)), {1}), gone,
                              with_values(read(2, no_value, 40, 50), {1})}) != "");
    // The earliest acknowledged erase counts, whatever the order in the list.
    CHECK(check_resurrection(
              {one, with_values(erase(1, 20, 90), {1}), gone, with_values(read(2, no_value, 40, 50), {1})}) != "");
    CHECK(check_resurrection(
              {one, gone, with_values(erase(1, 20, 90), {1}), with_values(read(2, no_value, 40, 50), {1})}) != "");
}

TEST_CASE("an erase of a single value covers what was written before it") {
    const Operations written{write(0, 1, 0, 10), erase(0, 20, 30)};
    const auto then = [&](std::initializer_list<Operation> more) {
        Operations operations = written;
        operations.insert(operations.end(), more);
        return check_resurrection(operations);
    };
    CHECK(then({read(1, no_value, 40, 50)}) == "");
    CHECK(then({read(1, 1, 25, 50)}) == "");
    CHECK(then({read(1, 1, 40, 50)}).starts_with("resurrection: client 1 reads 1"));
    CHECK(then({write(0, 2, 25, 35), read(1, 2, 40, 50)}) == "");
    CHECK(then({swap(0, no_value, 2, 40, 50), read(1, 2, 60, 70)}) == "");
    CHECK(then({unknown(write(0, 2, 12, 15)), read(1, 2, 40, 50)}) == ""); // may take effect after the erase
    // With versions, an erase covers all older versions, also those of writes that overlap it.
    const Operation under_way = versioned(5, write(0, 2, 15, 35));
    CHECK(check_resurrection({under_way, versioned(6, erase(0, 20, 30)), read(1, 2, 40, 50)}) != "");
    CHECK(check_resurrection({under_way, versioned(4, erase(0, 20, 30)), read(1, 2, 40, 50)}) == "");
}

TEST_CASE("a correct replica with contexts passes and replicas with bugs are detected") {
    MESSAGE("KVILT_SEED=", seed());
    const std::size_t runs = 2'000;
    std::size_t dropped = 0;
    std::size_t kept = 0;
    std::size_t resurrected = 0;
    const auto start = std::chrono::steady_clock::now();
    for (std::size_t n = 0; n < runs; ++n) {
        const SiblingRun right(mix(seed(), n), SiblingRun::Bug::none);
        REQUIRE(check_lost_updates(right.operations, right.kept) == "");
        REQUIRE(check_resurrection(right.operations) == "");
        const SiblingRun drops(mix(seed(), n), SiblingRun::Bug::drops);
        dropped += check_lost_updates(drops.operations, drops.kept).starts_with("lost update: ");
        const SiblingRun keeps(mix(seed(), n), SiblingRun::Bug::keeps);
        kept += check_lost_updates(keeps.operations, keeps.kept).starts_with("the final state contains ");
        resurrected += !check_resurrection(keeps.operations).empty();
    }
    const std::chrono::duration<double> taken = std::chrono::steady_clock::now() - start;
    MESSAGE("of ", runs, " histories of 60 operations ", dropped, " lose, ", kept, " keep, ", resurrected,
            " resurrect; ", static_cast<std::size_t>(5.0 * static_cast<double>(runs) / taken.count()), " a second");
    CHECK(dropped > runs / 20);
    CHECK(kept > runs / 100);
    CHECK(resurrected > runs / 100);
}
