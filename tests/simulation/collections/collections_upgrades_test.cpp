// Runs upgrade scenarios on a local store with one or three shards, with power loss and killed processes.
#include <kvilt/kvilt.hpp>
#include <kvilt/secondary.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../compositions/matrix.hpp"
#include "../../from_environment.hpp"
#include "../../upgrade_stories.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using namespace kvilt::test_stores;

namespace {

class LocalWorld {
public:
    using S = HashedLogs;
    static constexpr std::size_t processes = 1;

    explicit LocalWorld(std::uint64_t seed)
        : options_{.log = {.segment_bytes_min = 16_KiB, .segment_bytes_max = 16_KiB},
                   .partition = {.shards = seed % 2 == 0 ? 1U : 3U}} {
        store_.emplace(S::open("store", options_, world_->environment()).value());
    }

    S& store(std::size_t) { return *store_; }

    SecondaryOf<S>& secondary() {
        if (!secondary_) secondary_.emplace(open_secondary<S>("store", options_, world_->environment()).value());
        secondary_->refresh().value();
        return *secondary_;
    }

    template <class Action>
    bool crashes_during(std::mt19937_64& random, Action action) {
        store_->sync().value(); // so every acknowledged write must survive
        std::uint64_t calls_left = 1 + random() % (random() % 2 == 0 ? 20 : 200);
        const auto choice = random() % 3 == 0 ? CrashChoice::everything() : CrashChoice::seeded(random(), 50);
        std::unique_ptr<MemoryWorld> crashed;
        world_->on_call([&](const Call&) {
            if (--calls_left == 0) crashed = world_->crash(choice);
        });
        action();
        world_->on_call({});
        if (crashed == nullptr) return false;
        secondary_.reset();
        store_.reset();
        world_ = std::move(crashed);
        store_.emplace(S::open("store", options_, world_->environment()).value());
        return true;
    }

private:
    S::Options options_;
    std::unique_ptr<MemoryWorld> world_ = std::make_unique<MemoryWorld>(MemoryWorld::Options{.file_bytes_max = 1_MiB});
    std::optional<S> store_{};
    std::optional<SecondaryOf<S>> secondary_{};
};

} // namespace

TEST_CASE("no upgrade scenario loses a field or corrupts an index") {
    const std::uint64_t first = from_environment("KVILT_SEED", 0);
    const std::uint64_t count = from_environment("KVILT_STORIES", 30);
    stories::Totals totals;
    for (std::uint64_t seed = first; seed < first + count; ++seed) {
        LocalWorld world(seed);
        REQUIRE_MESSAGE(stories::Story(world, seed, totals).run() == "", "KVILT_SEED=", seed);
    }
    MESSAGE(totals.text());
}

TEST_CASE("upgrade scenarios catch planted bugs") {
    using stories::Bug;
    for (const Bug bug : {Bug::forgets_indexes, Bug::forgets_schemas, Bug::forgets_migrations,
                          Bug::publishes_unbuilt_indexes, Bug::publishes_one_by_one}) {
        std::string wrong;
        stories::Totals totals;
        for (std::uint64_t seed = 0; seed < 300 && wrong.empty(); ++seed) {
            LocalWorld world(seed);
            wrong = stories::Story(world, seed, totals, bug).run();
        }
        MESSAGE("bug " << static_cast<int>(bug) << ": " << wrong.substr(0, wrong.find("; after")));
        CHECK(!wrong.empty());
    }
}
