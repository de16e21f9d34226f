// Random stories on every documented ring, which an operator ends by doing just what health() says.
#include "../../../from_environment.hpp"
#include "../../../rings.hpp"
#include "../ring.hpp"
#include "operated_store.hpp"
#include "operator.hpp"

namespace {

using namespace ring_stories;

const Subject subjects[] = {
    {"Mirrored", open_ring<presets::Mirrored>},
    {"README", open_ring<documented::ReadmeRing>},
    {"Dynamo", open_ring<presets::Dynamo>},
    {"Riak", open_ring<presets::Riak>},
    {"Cassandra", open_ring<presets::Cassandra>, Promises::one_copy},
    {"DynamoDb", open_ring<presets::DynamoDb>},
    {"RedisCluster", open_ring<presets::RedisCluster>, Promises::once_on_both},
};

void play_random_step(Story& story) {
    using enum Action;
    const auto play_one_of = [&](std::initializer_list<Action> actions) {
        story.play({actions.begin()[story.pick(actions.size())], story.pick(story.bays().size())});
    };
    const std::size_t percent = story.pick(100);
    // Without help, the ring would spend most of the story unable to accept the writes that are to be put at risk.
    const auto down = std::ranges::count_if(story.bays(), [](auto& bay) { return bay.node != no_node && !bay.is_up; });
    if (down > 1 && story.pick(2) == 0)
        Operator(story).act();
    else if (percent < 30)
        play_one_of({write, write, write, write_unsynced, overwrite, erase, read, flush});
    else if (percent < 46)
        play_one_of({crash, stop, unplug, unplug, take_copy, mount_foreign, fail});
    else if (percent < 54)
        play_one_of({reopen, kill, power_loss});
    else if (percent < 68)
        play_one_of({start, start, recover, maintain, maintain_briefly, rebuild, join, replace});
    else if (percent < 90 && story.harmed_disks() < 2)
        play_one_of({plug_in, plug_in, damage, damage_manifest, empty, restore_copy, restore_copy});
    else
        Operator(story).act();
}

// Returns whether it was possible to keep every promised write. The rules are checked either way.
bool play_story(std::uint64_t seed) {
    const Subject& subject = subjects[seed % std::size(subjects)];
    constexpr std::size_t nodes[] = {3, 4, 3, 5};
    Story story(subject, &subject == subjects ? 3 : nodes[seed % std::size(nodes)], seed);
    for (const Action action : {Action::take_copy, Action::start}) story.play({action, seed % 3});
    for (int step = 0; step < 32; ++step) play_random_step(story);
    Operator(story).finish();
    return !story.had_unavoidable_loss();
}

TEST_CASE("an operator who follows health() heals every ring and loses no promised write") {
    const bool is_replay = std::getenv("KVILT_SEED") != nullptr;
    const std::uint64_t wanted = from_environment("KVILT_STORIES", is_replay ? 1 : 10);
    std::uint64_t lossless = 0, others = 0, failed = 0;
    for (std::uint64_t seed = from_environment("KVILT_SEED", 0); lossless + failed < wanted; ++seed) {
        // The last two rings have thousands of slots, which makes a story twenty times as slow.
        if (!is_replay && seed % std::size(subjects) >= 5 && seed / std::size(subjects) % 5 != 4) continue;
        INFO("KVILT_SEED=", seed);
        try {
            ++(play_story(seed) ? lossless : others);
        } catch (const Violation& violation) {
            ++failed;
            FAIL_CHECK(std::string(violation.what()));
        }
    }
    MESSAGE(lossless, " stories lost nothing; in ", others, " more, the faults made that impossible");
}

TEST_CASE("consent to a loss does not cost the keys that a stale follower still has") {
    using enum Action;
    Story story(subjects[0], 3, 1);
    for (const Step step :
         {Step{crash, 2}, {write}, {damage, 0}, {damage, 0}, {damage, 1}, {start, 2}, {rebuild_with_consent, 1}})
        REQUIRE(story.play(step));
    Operator(story).finish();
}

TEST_CASE("health() stops advising a rebuild of a damaged old copy that the ring refuses") {
    using enum Action;
    Story story(subjects[4], 3, 1);
    for (const Action action : {take_copy, start, maintain, crash, write, restore_copy, damage_manifest, reopen})
        REQUIRE(story.play({action}));
    REQUIRE(!story.play({rebuild}));
    CHECK(story.health().at(0).kind == HealthProblem::Kind::node_needed);
    Operator(story).finish();
}

} // namespace
