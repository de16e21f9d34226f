// Runs random histories under VectorClock. They check that no acknowledged value is lost, that siblings stay few, and
// that incorrect implementations are caught.
#include <kvilt/conflict/last_write_wins.hpp>
#include <kvilt/conflict/vector_clock.hpp>
#include <kvilt/conflict/version.hpp>
#include <kvilt/testing/laws/conflict.hpp>

#include <doctest/doctest.h>

#include "seed.hpp"
#include "vector_model.hpp"
#include <algorithm>
#include <optional>

using namespace kvilt;
using namespace kvilt::testing;
using Clock = conflict::VectorClock<>;
using laws::detail::ConflictHarness;
using laws::detail::OwnedCell;

namespace {

// VectorClock with a bug: `corrupt` damages each join whose result is neither of the two cells.
template <class Wrong>
struct Corrupted : Clock {
    static Cell join(const Cell& a, const Cell& b, std::string& scratch) {
        if (covers(a, b)) return a;
        if (covers(b, a)) return b;
        VectorModel joined = VectorModel::join(VectorModel::of(a), VectorModel::of(b));
        Wrong::corrupt(joined);
        return joined.written(scratch);
    }
};
struct DropsADot : Corrupted<DropsADot> {
    static void corrupt(VectorModel& joined) {
        if (joined.siblings.size() > 3) joined.siblings.erase(joined.siblings.begin());
    }
};
struct PrunesAnEntry : Corrupted<PrunesAnEntry> {
    static void corrupt(VectorModel& joined) {
        if (joined.vector.size() < 4) return;
        for (auto at = joined.vector.begin(); at != joined.vector.end(); ++at)
            if (std::none_of(joined.siblings.begin(), joined.siblings.end(),
                             [&](const auto& sibling) { return sibling.first.first == at->first; })) {
                joined.vector.erase(at);
                return;
            }
    }
};
struct EraseForgets : Clock {
    static Result<Cell> write(const Cell* present, Bytes context, const WriteStamp& by, RecordKind kind, Bytes value,
                              std::string& scratch) {
        KVILT_TRY_ASSIGN(left, Clock::write(present, context, by, kind, value, scratch));
        if (kind == RecordKind::put || values(left) != 0) return left;
        scratch.assign(1, '\0');
        return Cell{RecordKind::put, scratch, {}};
    }
};
// A version vector without dots. Each write covers all earlier writes of its node.
struct Undotted : Clock {
    static Result<Cell> write(const Cell* present, Bytes context, const WriteStamp& by, RecordKind kind, Bytes value,
                              std::string& scratch) {
        std::string covered =
            kind == RecordKind::put && present != nullptr ? Clock::context(*present) : std::string(context);
        return Clock::write(present, covered, by, kind, value, scratch);
    }
};
struct DropsTheValue : Clock { // drops the value of the second sibling
    template <class Visit>
    static void for_each_value(const Cell& cell, Visit&& visit) {
        bool first = true;
        Clock::for_each_value(cell, [&](Bytes value) {
            if (std::exchange(first, false)) visit(value);
        });
    }
};

template <class C>
std::string found() {
    for (std::uint64_t seed = 1; seed <= 20; ++seed)
        if (const std::string wrong = laws::check_conflict<C>(seed); !wrong.empty()) return wrong;
    return {};
}

template <class C>
void campaign(const typename ConflictHarness<C>::Options& options, std::uint64_t seeds) {
    std::size_t writes = 0, crashes = 0, lost = 0, most = 0;
    for_each_seed(campaign_seeds(seeds), [&](std::uint64_t seed) {
        auto seeded = options;
        seeded.seed = seed;
        ConflictHarness<C> harness(seeded);
        const std::string wrong = harness.run();
        CHECK_MESSAGE(wrong == "", replay(seed));
        writes += harness.writes();
        crashes += harness.crashes();
        lost += harness.lost();
        most = std::max(most, harness.values_most());
        return wrong.empty();
    });
    MESSAGE(C::name << ": " << writes << " writes, " << crashes << " crashes, " << lost
                    << " deliveries dropped by a later write, at most " << most << " values");
}

} // namespace

TEST_CASE("on a faulty network an acknowledged value is replaced only by a write that covers it") {
    campaign<Clock>({}, 2'000);
}

TEST_CASE("a node that loses unsynced writes and rejoins with a new identity loses no other node's values") {
    campaign<Clock>({.crashes = true}, 2'000);
}

TEST_CASE("the checker catches a node that loses writes and rejoins with its old identity") {
    std::string wrong;
    std::size_t found = 0;
    for (std::uint64_t seed = 1; seed <= 100; ++seed) {
        ConflictHarness<Clock> harness({.seed = seed, .crashes = true, .renews = false});
        if (std::string said = harness.run(); !said.empty()) wrong = said, ++found;
    }
    CHECK(found > 20);
    CHECK(wrong.find("was lost, although no later write superseded it") != std::string::npos);
}

TEST_CASE("LastWriteWins and Version converge under faults and count lost writes") {
    campaign<conflict::LastWriteWins<>>({.crashes = true}, 1'000);
    campaign<conflict::Version>({.crashes = true}, 1'000);
    ConflictHarness<conflict::LastWriteWins<>> harness({.seed = 1});
    CHECK(harness.run() == "");
    CHECK(harness.lost() > 0);
}

TEST_CASE("wrong implementations are detected") {
    CHECK(found<DropsADot>().find("was lost") != std::string::npos);
    CHECK(found<PrunesAnEntry>().find("survives, although a later write superseded it") != std::string::npos);
    CHECK(found<EraseForgets>().starts_with("a write does not cover its context"));
    CHECK(found<Undotted>().find("was lost") != std::string::npos);
    CHECK(found<DropsTheValue>().find("was lost") != std::string::npos);
}

TEST_CASE("a thousand interleaved racing writes leave at most two siblings") {
    std::string contexts[2];
    std::optional<OwnedCell> copy;
    std::size_t most = 0;
    for (int i = 0; i < 1'000; ++i) {
        std::string& context = contexts[i % 2]; // the context of the client's own last write
        std::string scratch;
        const Cell there = copy ? copy->cell() : Cell{};
        const std::string value = "write " + std::to_string(i);
        const auto left = Clock::write(copy ? &there : nullptr, context, {.node = {1}, .incarnation = 1},
                                       RecordKind::put, value, scratch);
        REQUIRE(left);
        context = Clock::context(*left);
        const OwnedCell next(*left);
        copy = next;
        most = std::max(most, Clock::values(copy->cell()));
    }
    CHECK(most == 2);
}

TEST_CASE("with one version vector per key the same thousand writes leave a thousand siblings") {
    // There is one server, so the vector is one counter. A write replaces all values if its context is up to date, and
    // no value otherwise.
    std::uint64_t contexts[2] = {0, 0};
    std::uint64_t vector = 0;
    std::vector<std::string> values;
    for (int i = 0; i < 1'000; ++i) {
        if (contexts[i % 2] >= vector) values.clear();
        values.push_back("write " + std::to_string(i));
        contexts[i % 2] = ++vector;
    }
    CHECK(values.size() == 1'000);
}
