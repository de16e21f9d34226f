// Runs verify() concurrently with writers. Files that it has yet to read must not change.
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"
#include <string>

using namespace kvilt;
using namespace kvilt::testing;

TEST_CASE("segments freed during verify() are not reused until it has read them") {
    MemoryWorld world;
    auto store =
        test_stores::HashLog::open("store", {.log = {.segment_bytes_min = 4_KiB}}, world.environment()).value();
    const std::string value(1000, 'v');
    const auto overwrite = [&](std::size_t writes) {
        for (std::size_t n = 0; n < writes; ++n) store.put("key " + std::to_string(n % 100), value).value();
    };
    overwrite(1000);
    bool within = false;
    world.on_call([&](const Call& call) {
        if (within || call.done || call.kind != CallKind::read || call.path.find("log-") == std::string::npos) return;
        within = true;
        overwrite(1000);
    });
    const std::uint64_t cleaned = store.stats().cleaned_segments;
    const auto verified = store.verify();
    world.on_call({});
    CHECK(within);
    CHECK(store.stats().cleaned_segments > cleaned);
    CHECK_MESSAGE(verified.ok(), (verified.ok() ? std::string() : verified.error().message()));

    overwrite(1000); // the segments that had to wait are freed now
    CHECK(store.stats().log_disk_bytes < 2_MiB);
}
