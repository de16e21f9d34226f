// Rings recover from outages and full disks by their logs. KVILT_OUTAGES sets the number of stories, and KVILT_SEED the
// first.
#include "../../../from_environment.hpp"
#include "../../../rings.hpp"
#include "operated_store.hpp"
#include "outage_story.hpp"

namespace outages {

using namespace ring_stories;

TEST_CASE("maintenance alone heals outages, overflowing logs and full disks") {
    const Subject last_write_wins{"last write wins", open_ring<::ring::Careful>};
    const Subject rings[] = {last_write_wins,
                             {"README", open_ring<documented::ReadmeRing>},
                             {"Mirrored", open_ring<presets::Mirrored>},
                             last_write_wins,
                             {"Dynamo", open_ring<presets::Dynamo>}};
    const std::uint64_t first = from_environment("KVILT_SEED", 0);
    const std::uint64_t stories = from_environment("KVILT_OUTAGES", std::getenv("KVILT_SEED") != nullptr ? 1 : 20);
    OutageStory::Counts counts;
    for (std::uint64_t seed = first; seed < first + stories; ++seed) {
        const Subject& subject = rings[seed % std::size(rings)];
        const std::string violation = OutageStory(subject, seed, counts).run();
        if (violation.empty()) continue;
        FAIL_CHECK("KVILT_SEED=" << seed << ", " << std::string(subject.name) << ": " << violation);
        if (doctest::getContextOptions()->abort_after != 0) return;
    }
    std::string events;
    for (const auto& [event, count] : counts) events += ", " + event + " " + std::to_string(count);
    MESSAGE(stories << " stories" << events);
    for (const char* const event :
         {"refusal for space", "log overflow", "purged key", "expiry", "clock step", "interruption"})
        if (stories >= 20) CHECK_MESSAGE(counts[event] != 0, std::string(event));
}

TEST_CASE("a later put does not hide a purge that one replica has lost") {
    OutageStory::Counts counts;
    CHECK(OutageStory({"Dynamo", open_ring<presets::Dynamo>}, 554, counts).run() == "");
}

} // namespace outages
