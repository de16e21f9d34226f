// Tests compaction decisions without files: which runs to merge and which versions to keep.
#include <kvilt/detail/table/compaction/picker.hpp>
#include <kvilt/detail/table/retention.hpp>

#include <doctest/doctest.h>

#include "../../from_environment.hpp"
#include <algorithm>
#include <map>
#include <optional>
#include <random>
#include <string>

namespace {

using namespace kvilt;
using namespace kvilt::ext;
using table::detail::CompactionPicker;
using table::detail::CompactionPlan;
using table::detail::LevelLimits;
using table::detail::Retention;
using table::detail::RunBounds;

// Files and runs, as the tables' current version has them.
struct Layout {
    std::vector<TableFile> files{};
    std::vector<RunBounds> runs{};

    void add(std::uint32_t level, std::uint64_t run, std::string first, std::string last, std::uint64_t bytes = 100,
             std::uint64_t tombstones = 0) {
        files.push_back({.number = files.size() + 1,
                         .level = level,
                         .run = run,
                         .bytes = bytes,
                         .entries = 100,
                         .tombstones = tombstones,
                         .key_first = std::move(first),
                         .key_last = std::move(last)});
    }
    CompactionPicker picker(const LevelLimits& limits) {
        std::sort(files.begin(), files.end(), table::detail::run_order);
        runs.clear();
        for (std::size_t at = 0; at < files.size(); ++at) {
            if (runs.empty() || runs.back().level != files[at].level || runs.back().run != files[at].run)
                runs.push_back({files[at].level, files[at].run, at, at});
            ++runs.back().end;
        }
        return CompactionPicker(limits, files, runs);
    }
    // The numbers of the plan's files, with one vector for each run.
    std::vector<std::vector<std::uint64_t>> numbers(const CompactionPlan& plan) const {
        std::vector<std::vector<std::uint64_t>> result;
        std::uint64_t run = 0;
        for (const std::size_t at : plan.inputs) {
            if (run != files[at].run) result.emplace_back();
            run = files[at].run;
            result.back().push_back(files[at].number);
        }
        return result;
    }
};

constexpr LevelLimits lazy{.ratio = 8, .runs_upper = 3, .runs_last = 1, .level_bytes_base = 1000};
constexpr LevelLimits leveled{.ratio = 10, .runs_upper = 1, .runs_last = 1, .level_bytes_base = 1000};
constexpr LevelLimits tiered{.ratio = 8, .runs_upper = 7, .runs_last = 7, .level_bytes_base = 1000};

struct KeptVersion {
    Sequence sequence;
    RecordKind kind;
    friend bool operator==(const KeptVersion&, const KeptVersion&) = default;
};

// Returns the versions of one key that a compaction keeps. The newest is first.
std::vector<KeptVersion> kept(const std::vector<KeptVersion>& versions, std::vector<Sequence> snapshots, bool oldest) {
    Retention retention(std::move(snapshots));
    std::vector<KeptVersion> result;
    for (const KeptVersion& version : versions) {
        const Record record{"key", version.sequence, {.kind = version.kind, .value = "value"}};
        const auto status = retention.process(
            record, [oldest](Bytes) { return oldest; },
            [&](const Record& out) -> Result<void> {
                CHECK(out.key == "key");
                result.push_back({out.sequence, out.cell.kind});
                return {};
            });
        REQUIRE(status.has_value());
    }
    return result;
}

constexpr RecordKind put = RecordKind::put;
constexpr RecordKind tombstone = RecordKind::tombstone;

std::optional<Sequence> visible(const std::vector<KeptVersion>& versions, Sequence at) {
    for (const KeptVersion& version : versions)
        if (version.sequence <= at) return version.kind == put ? std::optional(version.sequence) : std::nullopt;
    return std::nullopt;
}

} // namespace

TEST_CASE("levels within their limits need no compaction and have no debt") {
    for (const LevelLimits& limits : {lazy, leveled, tiered}) {
        Layout layout;
        CHECK(!layout.picker(limits).pick());
        CHECK(!layout.picker(limits).pick_everything());
        for (std::uint64_t run = 1; run <= 3; ++run) layout.add(0, run, "a", "z");
        layout.add(1, 9, "a", "m", 400);
        layout.add(1, 9, "n", "z", 400);
        CHECK(!layout.picker(limits).pick());
        CHECK(layout.picker(limits).debt_bytes() == 0);
    }
}

TEST_CASE("too many flushed runs are merged with the files that they overlap on the next level") {
    Layout layout;
    for (std::uint64_t run = 1; run <= 4; ++run) layout.add(0, run, "d", "f"); // numbers 1 to 4
    layout.add(1, 9, "a", "c");
    layout.add(1, 9, "e", "g");
    layout.add(1, 9, "h", "z");
    const auto plan = layout.picker(lazy).pick();
    REQUIRE(plan);
    CHECK(plan->level == 1);
    CHECK(plan->run == 9);
    CHECK(layout.numbers(*plan) == std::vector<std::vector<std::uint64_t>>{{4}, {3}, {2}, {1}, {6}});
    CHECK(layout.picker(lazy).debt_bytes() == 100);
}

TEST_CASE("reads must pay for the bytes of a merge, and more if it absorbs only a little") {
    for (const auto& [newer_bytes, factor] : {std::pair(64_MiB, 1U), std::pair(64_KiB, 32U)}) {
        Layout layout;
        layout.add(0, 2, "a", "z", newer_bytes);
        layout.add(1, 1, "a", "z", 64_MiB);
        const std::uint64_t reads = (newer_bytes + 64_MiB) / 128 * factor;
        CHECK(!layout.picker(lazy).pick_for_reads(reads - 1));
        CHECK(layout.picker(lazy).pick_for_reads(reads));
    }
}

TEST_CASE("runs that are larger than the free space are merged in pairs, a few files at a time") {
    Layout layout;
    layout.add(0, 4, "a", "z", 10); // too small for its neighbor
    for (const char* keys : {"ab", "cd", "ef"}) layout.add(0, 3, {keys[0]}, {keys[1]});
    for (const char* keys : {"bc", "de", "fg"}) layout.add(0, 2, {keys[0]}, {keys[1]});
    layout.add(1, 1, "a", "z", 500);
    using Numbers = std::vector<std::vector<std::uint64_t>>;
    CHECK(!layout.picker(lazy).pick_pair(199));
    CHECK(layout.numbers(layout.picker(lazy).pick_pair(400).value()) == Numbers{{2, 3}, {5, 6}});
    const CompactionPlan whole = layout.picker(lazy).pick_pair(1'000).value();
    CHECK(layout.numbers(whole) == Numbers{{2, 3, 4}, {5, 6, 7}});
    CHECK((whole.level == 0 && whole.run == 2U));
}

TEST_CASE("reads trigger a merge once the extra lookups equal the entries to rewrite") {
    Layout layout; // files of 100 entries each
    for (std::uint64_t run = 1; run <= 3; ++run) layout.add(0, run, "d", "f");
    SUBCASE("with a single level the result goes where a full compaction would put it") {
        CHECK(!layout.picker(lazy).pick_for_reads(149));
        const auto plan = layout.picker(lazy).pick_for_reads(150);
        REQUIRE(plan);
        CHECK(plan->level == 1);
        CHECK(!plan->run);
        CHECK(!plan->rewrite);
        CHECK(layout.numbers(*plan) == std::vector<std::vector<std::uint64_t>>{{3}, {2}, {1}});
    }
    SUBCASE("with several levels it merges down to the deepest level for which there were enough reads") {
        for (std::uint64_t file = 0; file < 9; ++file)
            layout.add(2, 9, std::string(1, static_cast<char>('a' + 2 * file)),
                       std::string(1, static_cast<char>('b' + 2 * file)));
        CHECK(!layout.picker(lazy).pick_for_reads(149));
        const auto upper = layout.picker(lazy).pick_for_reads(399);
        REQUIRE(upper);
        CHECK(upper->level == 0);
        CHECK(layout.numbers(*upper) == std::vector<std::vector<std::uint64_t>>{{3}, {2}, {1}});
        const auto everything = layout.picker(lazy).pick_for_reads(400);
        REQUIRE(everything);
        CHECK(everything->level == 2);
        CHECK(layout.numbers(*everything).size() == 4);
    }
    SUBCASE("there is only one run") {
        Layout one;
        one.add(1, 9, "a", "c");
        CHECK(!one.picker(lazy).pick_for_reads(~std::uint64_t{0}));
        CHECK(!Layout{}.picker(lazy).pick_for_reads(~std::uint64_t{0}));
    }
}

TEST_CASE("lazy leveling merges into the oldest run when overwritten bytes exceed a quarter of the live bytes") {
    Layout layout;
    layout.add(0, 11, "a", "z", 500);
    layout.add(1, 10, "a", "z", 1000);
    layout.add(2, 9, "a", "z", 3500);
    CHECK(layout.picker(lazy).space_score(1000, false) == 1);
    CHECK(layout.picker(lazy).space_score(1001, false) > 1);
    CHECK(layout.picker(lazy).space_score(294, true) <= 1);
    CHECK(layout.picker(lazy).space_score(295, true) > 1);
    CHECK(layout.picker(leveled).space_score(1500, false) == 0);
    CHECK(layout.picker(tiered).space_score(1500, false) == 0);
    const CompactionPlan plan = layout.picker(lazy).pick_into_oldest_run();
    CHECK(plan.level == 2);
    CHECK(plan.run == 9);
    CHECK(plan.inputs.size() == 3);

    layout = {}; // a small store is left to the run limits
    layout.add(0, 11, "a", "z", 499);
    layout.add(1, 10, "a", "z", 499);
    CHECK(layout.picker(lazy).space_score(1000, true) == 0);

    layout = {}; // large values may take as much space again while the store is being written
    layout.add(0, 11, "a", "z", 2_MiB);
    layout.add(1, 10, "a", "z", 2_MiB);
    CHECK(layout.picker(lazy).space_score(2_MiB, false) == 1);
    CHECK(layout.picker(lazy).space_score(2_MiB, true) == 16);
}

TEST_CASE("an oversized last level moves down whole and its old level can then hold several runs") {
    Layout layout;
    layout.add(1, 9, "a", "m", 600);
    layout.add(1, 9, "n", "z", 600);
    auto plan = layout.picker(lazy).pick();
    REQUIRE(plan);
    CHECK(plan->level == 2);
    CHECK(!plan->run);
    CHECK(layout.numbers(*plan) == std::vector<std::vector<std::uint64_t>>{{1, 2}});
    CHECK(layout.picker(lazy).debt_bytes() == 0);

    layout = {};
    for (std::uint64_t run = 11; run <= 14; ++run) layout.add(0, run, "a", "z");
    layout.add(1, 10, "a", "z");
    layout.add(2, 9, "a", "z", 1200);
    plan = layout.picker(lazy).pick();
    REQUIRE(plan);
    CHECK(plan->level == 1);
    CHECK(!plan->run); // a separate run beside number 10
    CHECK(plan->inputs.size() == 4);
}

TEST_CASE("files that do not overlap the newest run of a level are added to that run") {
    Layout layout;
    for (std::uint64_t run = 11; run <= 14; ++run) layout.add(0, run, "n", "z");
    layout.add(1, 10, "a", "m");
    layout.add(2, 9, "a", "z", 1200);
    const auto plan = layout.picker(lazy).pick();
    REQUIRE(plan);
    CHECK(plan->run == 10);
    CHECK(plan->inputs.size() == 4);
}

TEST_CASE("a level with one run moves down the file with the least overlap and prefers files with tombstones") {
    Layout layout;
    layout.add(1, 9, "a", "c", 600);
    layout.add(1, 9, "d", "f", 600);
    layout.add(1, 9, "g", "i", 600);
    layout.add(2, 8, "a", "b", 900);
    layout.add(2, 8, "d", "e", 300);
    layout.add(2, 8, "g", "h", 500);
    auto plan = layout.picker(leveled).pick();
    REQUIRE(plan);
    CHECK(plan->level == 2);
    CHECK(plan->run == 8);
    CHECK(layout.numbers(*plan) == std::vector<std::vector<std::uint64_t>>{{2}, {5}});
    CHECK(layout.picker(leveled).debt_bytes() == 800);

    layout.files[2].tombstones = 100; // "g" to "i": 500 / 2 is less than 300
    plan = layout.picker(leveled).pick();
    REQUIRE(plan);
    CHECK(layout.numbers(*plan) == std::vector<std::vector<std::uint64_t>>{{3}, {6}});
}

TEST_CASE("tombstones alone do not start a merge with all the data that they overlap") {
    Layout layout;
    layout.add(0, 5, "a", "z", 100, 90);
    layout.add(1, 4, "a", "z", 500);
    CHECK(!layout.picker(lazy).pick());
}

TEST_CASE("a store that was written with another compaction policy is adapted") {
    Layout layout;
    for (std::uint64_t run = 1; run <= 6; ++run) layout.add(1, run, "a", "z", 50);
    CHECK(!layout.picker(tiered).pick());
    const auto plan = layout.picker(leveled).pick();
    REQUIRE(plan);
    CHECK(plan->level == 2);
    CHECK(plan->inputs.size() == 6);

    layout = {};
    for (std::uint64_t run = 11; run <= 17; ++run) layout.add(0, run, "d", "e", 50);
    for (std::uint64_t run = 1; run <= 2; ++run) layout.add(1, run, "a", "z", 50);
    const auto whole = layout.picker(leveled).pick();
    REQUIRE(whole);
    CHECK(whole->level == 1);
    CHECK(whole->inputs.size() == 9); // all in one run
}

TEST_CASE("a full compaction produces one run on the level that fits its size") {
    Layout layout;
    layout.add(0, 5, "a", "z", 3000);
    layout.add(1, 4, "a", "z", 3000);
    const auto plan = layout.picker(lazy).pick_everything();
    REQUIRE(plan);
    CHECK(plan->level == 2);
    CHECK(plan->rewrite);
    CHECK(plan->inputs.size() == 2);
}

TEST_CASE("only the newest of several versions that no snapshot can distinguish is kept") {
    CHECK(kept({{9, put}, {7, put}, {3, put}}, {}, false) == std::vector<KeptVersion>{{9, put}});
    CHECK(kept({{9, put}, {7, put}, {3, put}}, {7}, false) == std::vector<KeptVersion>{{9, put}, {7, put}});
    CHECK(kept({{9, put}, {7, put}, {3, put}}, {3, 8}, false) ==
          std::vector<KeptVersion>{{9, put}, {7, put}, {3, put}});
    CHECK(kept({{9, put}, {9, put}}, {9}, false) == std::vector<KeptVersion>{{9, put}});
}

TEST_CASE("a tombstone is removed only when it hides nothing") {
    CHECK(kept({{9, tombstone}, {7, put}}, {}, false) ==
          std::vector<KeptVersion>{{9, tombstone}}); // an older run may contain the key
    CHECK(kept({{9, tombstone}, {7, put}}, {}, true).empty());
    CHECK(kept({{9, tombstone}, {7, put}}, {8}, true) == std::vector<KeptVersion>{{9, tombstone}, {7, put}});
    CHECK(kept({{9, tombstone}, {7, tombstone}}, {8}, true).empty());
    CHECK(kept({{9, tombstone}, {7, tombstone}, {5, put}}, {6, 8}, true) ==
          std::vector<KeptVersion>{{7, tombstone}, {5, put}});
    CHECK(kept({{9, put}, {7, tombstone}}, {8}, true) == std::vector<KeptVersion>{{9, put}});
}

TEST_CASE("all snapshots and later readers see the same values before and after versions are dropped") {
    const std::uint64_t first = test_seed();
    for (std::uint64_t round = 0; round < 20'000; ++round) {
        std::mt19937_64 random(first + round);
        CAPTURE(first + round);
        std::vector<KeptVersion> versions;
        std::vector<Sequence> snapshots;
        for (Sequence sequence = 20; sequence > 0; --sequence)
            if (random() % 3 == 0) versions.push_back({sequence, random() % 2 == 0 ? put : tombstone});
        for (Sequence sequence = 1; sequence <= 20; ++sequence)
            if (random() % 6 == 0) snapshots.push_back(sequence);
        const bool oldest = random() % 2 == 0;
        const auto result = kept(versions, snapshots, oldest);
        REQUIRE(visible(result, sequence_max) == visible(versions, sequence_max));
        for (const Sequence at : snapshots) REQUIRE(visible(result, at) == visible(versions, at));
        REQUIRE(result.size() <= snapshots.size() + 1);
        if (oldest) { // no tombstone remains that hides nothing
            if (!result.empty()) REQUIRE(result.back().kind == put);
        } else if (!versions.empty()) { // a record in an older run must stay hidden from the same readers
            for (const Sequence at : snapshots) {
                const auto any = [at](const KeptVersion& version) { return version.sequence <= at; };
                REQUIRE(std::any_of(result.begin(), result.end(), any) ==
                        std::any_of(versions.begin(), versions.end(), any));
            }
        }
    }
}
