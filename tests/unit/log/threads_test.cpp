// Tests a log with one writing thread, one syncing thread and several readers.
#include <kvilt/log/buffered.hpp>
#include <kvilt/log/mapped.hpp>
#include <kvilt/log/none.hpp>
#include <kvilt/log/written.hpp>
#include <kvilt/testing/laws/log.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include <atomic>
#include <chrono>
#include <thread>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;
using kvilt::detail::LogContext;
using kvilt::detail::LogOf;
using kvilt::detail::SegmentNumber;

TEST_CASE_TEMPLATE("syncs and file preparation run concurrently with the writer", L, log::Mapped, log::Written,
                   log::Buffered) {
    MemoryWorld world({.file_bytes_max = 1_MiB});
    REQUIRE(world.files().create_directory("d"));
    const auto context = [](MemoryWorld& in) {
        return LogContext{.environment = in.environment(), .directory = "d", .identity = 7};
    };
    laws::detail::LogHarness<L, threads::Many> harness(context(world), laws::small_segments<L>(), 11);
    REQUIRE(harness.recover(0, 0) == "");
    std::atomic<bool> done = false;
    std::atomic<int> wrong = 0;
    std::thread syncer([&] {
        while (!done) {
            const LogPosition before = harness.log().end();
            if (!harness.log().sync() || harness.log().synced() < before) ++wrong;
        }
    });
    std::thread ahead([&] {
        while (!done) harness.log().prepare_ahead(true);
    });
    std::thread watcher([&] {
        for (LogPosition last{}; !done;) {
            const LogPosition synced = harness.log().synced();
            if (synced < last) ++wrong;
            last = synced;
            if (harness.log().disk_bytes() > 10_MiB || harness.log().memory_bytes() > 10_MiB) ++wrong;
        }
    });
    for (std::uint64_t step = 0; step < 3000; ++step) {
        const std::uint64_t draw = mix(11, step);
        if (draw % 16 == 1) {
            REQUIRE(harness.rotate());
        } else if (draw % 16 == 2) {
            harness.free_oldest();
        } else {
            REQUIRE(harness.append());
            // Like an index, which sets a link after the record is committed.
            harness.log().for_each(harness.log().active(), [](LogRecord& record) { record.set_older(&record); });
        }
    }
    done = true;
    syncer.join();
    ahead.join();
    watcher.join();
    CHECK(wrong == 0);
    REQUIRE(harness.sync());
    CHECK(harness.check_segments() == "");
    const auto after = world.crash(CrashChoice::nothing_unsynced());
    laws::detail::LogHarness<L, threads::Many> again(context(*after), laws::small_segments<L>(), 11);
    again.model = harness.model;
    CHECK(again.recover() == "");
}

TEST_CASE("segments in memory can be read while the writer appends") {
    auto log = LogOf<log::None, threads::Many>::open({}, laws::small_segments<log::None>()).value();
    const laws::detail::LogContent content(5);
    std::atomic<bool> done = false;
    std::atomic<int> wrong = 0;
    const auto write = [&](std::uint64_t index) {
        const std::size_t bytes = content.body_bytes(index);
        if (log->room() < bytes) REQUIRE(log->rotate(bytes));
        content.write(index, log->begin(bytes));
        REQUIRE(log->commit(FrameKind::records, bytes));
    };
    write(0);
    std::thread reader([&] {
        for (std::uint64_t index = 0; !done;) {
            index = 0;
            std::size_t nth = 0;
            log->for_each(1, [&](LogRecord& record) {
                if (!content.equals(index, nth, record) || log->segment_of(&record) != 1) ++wrong;
                if (++nth == content.records(index)) nth = 0, ++index;
            });
        }
    });
    for (std::uint64_t index = 1; index < 500; ++index) write(index);
    done = true;
    reader.join();
    CHECK(wrong == 0);
}

TEST_CASE("segment growth does not depend on how fast the next segments are prepared") {
    const auto sizes = [](bool ahead) {
        MemoryWorld world({.file_bytes_max = 1_MiB});
        REQUIRE(world.files().create_directory("d"));
        laws::detail::LogHarness<log::Mapped, threads::Many> harness(
            {.environment = world.environment(), .directory = "d", .identity = 7},
            {.segment_bytes_min = 4_KiB, .segment_bytes_max = 128_KiB}, 5);
        REQUIRE(harness.recover(0, 0) == "");
        world.on_call([](const Call& call) { // a device that creates files slowly
            if (call.kind == CallKind::sync_directory && !call.done)
                std::this_thread::sleep_for(std::chrono::microseconds(300));
        });
        std::atomic<bool> done = false;
        std::thread beside([&] {
            while (ahead && !done) harness.log().prepare_ahead(true);
        });
        for (int frame = 0; frame < 1500; ++frame) REQUIRE(harness.append());
        done = true;
        beside.join();
        std::vector<std::size_t> all;
        for (const SegmentNumber number : harness.log().segments()) all.push_back(harness.log().capacity_bytes(number));
        return all;
    };
    const auto alone = sizes(false);
    CHECK(alone.size() >= 6);
    for (int round = 0; round < 5; ++round) CHECK(sizes(true) == alone);
}

TEST_CASE_TEMPLATE("the second of two overlapping syncs fails if the first fails", L, log::Mapped, log::Written,
                   log::Buffered) {
    MemoryWorld world({.file_bytes_max = 1_MiB});
    REQUIRE(world.files().create_directory("d"));
    const LogContext context{.environment = world.environment(), .directory = "d", .identity = 7};
    laws::detail::LogHarness<L, threads::Many> harness(context, laws::small_segments<L>(), 11);
    REQUIRE(harness.recover(0, 0) == "");
    REQUIRE(harness.append());
    // The device has refused the first sync, which has not returned yet. Now the second sync has time to overtake it.
    std::atomic<bool> refused = false;
    std::atomic<bool> second_done = false;
    world.on_call([&](const Call& call) {
        if (call.kind != CallKind::sync || !call.done || !call.failed) return;
        refused = true;
        for (int wait = 0; wait < 100 && !second_done; ++wait)
            std::this_thread::sleep_for(std::chrono::milliseconds(1));
    });
    world.inject({.kind = CallKind::sync});
    std::thread first([&] { CHECK_FALSE(harness.log().sync()); });
    while (!refused) std::this_thread::yield();
    const auto second = harness.log().sync();
    second_done = true;
    first.join();
    CHECK_FALSE(second);
    CHECK(harness.log().synced() < harness.log().end());
}
