// Tests the preallocation of the next segment before the writer needs it.
#include <kvilt/env/system.hpp>
#include <kvilt/log/buffered.hpp>
#include <kvilt/log/mapped.hpp>
#include <kvilt/log/written.hpp>
#include <kvilt/testing/laws/log.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../env/temporary_directory.hpp"
#include <string>
#include <sys/resource.h>
#include <unistd.h>

using namespace kvilt;
using namespace kvilt::testing;
using kvilt::detail::LogContext;
using kvilt::detail::LogOf;
using kvilt::detail::SegmentNumber;

namespace {

// A log whose segment is nearly full, as segments of at most 1 MiB always are.
template <class L>
struct NearlyFullLog {
    MemoryWorld world{{.file_bytes_max = 1_MiB}};
    laws::detail::LogHarness<L> harness{LogContext{.environment = world.environment(), .directory = "d", .identity = 7},
                                        laws::small_segments<L>(), 3};

    NearlyFullLog() {
        REQUIRE(world.files().create_directory("d"));
        REQUIRE(harness.recover(0, 0) == "");
        REQUIRE(harness.append());
    }

    bool has(const char* path) { return world.files().exists(path).value(); }
};

long page_faults() {
    ::rusage usage{};
    ::getrusage(RUSAGE_SELF, &usage);
    return usage.ru_minflt;
}

} // namespace

TEST_CASE_TEMPLATE("the file of the next segment exists before the writer needs it", L, log::Mapped, log::Written,
                   log::Buffered) {
    NearlyFullLog<L> full;
    full.harness.prepare_ahead();
    const std::uint64_t created = full.world.calls(CallKind::create);
    const std::uint64_t named = full.world.calls(CallKind::sync_directory);
    full.harness.prepare_ahead(); // one prepared file is enough
    REQUIRE(full.harness.rotate());
    CHECK(full.world.calls(CallKind::create) == created);
    CHECK(full.world.calls(CallKind::sync_directory) == named);
    REQUIRE(full.harness.append());
    CHECK(full.harness.check_segments() == "");
}

TEST_CASE("a prepared file that was never used is ignored when the log is opened") {
    for (const bool all : {false, true}) {
        NearlyFullLog<log::Mapped> full;
        REQUIRE(full.harness.sync());
        full.harness.prepare_ahead();
        REQUIRE(full.has("d/log-000002"));
        const auto after = full.world.crash(all ? CrashChoice::everything() : CrashChoice::nothing_unsynced());
        laws::detail::LogHarness<log::Mapped> again(
            {.environment = after->environment(), .directory = "d", .identity = 7}, laws::small_segments<log::Mapped>(),
            3);
        again.model = full.harness.model;
        REQUIRE(again.recover() == "");
        CHECK(again.scan.bytes_cut == 0);
        CHECK(again.log().next_number() == (all ? 2 : 3)); // a file without a header may have been any segment
        REQUIRE(again.rotate());                           // removes the files that do not count
        CHECK_FALSE(after->files().exists("d/log-000002").value());
    }
}

TEST_CASE("no file is prepared for a log that may not grow") {
    NearlyFullLog<log::Mapped> full;
    full.harness.prepare_ahead(false);
    CHECK_FALSE(full.has("d/log-000002"));
}

TEST_CASE("no file is prepared for a segment that already has one") {
    NearlyFullLog<log::Written> full;
    full.harness.prepare_ahead();
    full.world.on_call([&](const Call& call) {
        if (call.kind != CallKind::write || call.done) return;
        full.world.on_call({});
        full.harness.prepare_ahead(); // it still believes that the first segment is in use
    });
    REQUIRE(full.harness.rotate());
    full.world.on_call({});
    CHECK(full.has("d/log-000002"));
    CHECK_FALSE(full.has("d/log-000003"));
}

TEST_CASE("no file is prepared while the current segment has space because a freed file may be reused") {
    MemoryWorld world({.file_bytes_max = 32_MiB});
    REQUIRE(world.files().create_directory("d"));
    laws::detail::LogHarness<log::Mapped> harness({.environment = world.environment(), .directory = "d", .identity = 7},
                                                  {.segment_bytes_min = 16_MiB, .segment_bytes_max = 16_MiB}, 3);
    REQUIRE(harness.recover(0, 0) == "");
    auto& log = harness.log();
    for (const std::size_t used : {8_MiB, 16_MiB - 16_MiB / 8}) {
        harness.prepare_ahead();
        CHECK_FALSE(world.files().exists("d/log-000002").value());
        do REQUIRE(harness.append());
        while (log.used_bytes(log.active()) < used);
    }
    harness.prepare_ahead();
    CHECK(world.files().exists("d/log-000002").value());
}

TEST_CASE("the writer creates a file that could not be prepared") {
    for (const CallKind kind : {CallKind::create, CallKind::reserve, CallKind::map, CallKind::sync_directory}) {
        NearlyFullLog<log::Mapped> full;
        full.world.inject({.kind = kind});
        full.harness.prepare_ahead();
        CHECK_FALSE(full.has("d/log-000002"));
        REQUIRE(full.harness.rotate());
        REQUIRE(full.harness.append());
        CHECK(full.harness.check_segments() == "");
    }
}

TEST_CASE("no file is prepared if the options allow no spare files") {
    auto options = laws::small_segments<log::Mapped>();
    options.spare_bytes_max = 0;
    MemoryWorld world({.file_bytes_max = 1_MiB});
    REQUIRE(world.files().create_directory("d"));
    laws::detail::LogHarness<log::Mapped> harness({.environment = world.environment(), .directory = "d", .identity = 7},
                                                  options, 3);
    REQUIRE(harness.recover(0, 0) == "");
    for (int frame = 0; frame < 40; ++frame) {
        REQUIRE(harness.append());
        harness.prepare_ahead();
    }
    CHECK(harness.log().disk_bytes() == [&] {
        std::size_t bytes = 0;
        for (const SegmentNumber number : harness.log().segments()) bytes += harness.log().capacity_bytes(number);
        return bytes;
    }());
}

TEST_CASE("preparing segments spares the writer the page faults of new files") {
    const std::string value(128_KiB, 'v');
    const Record record{.key = "key", .sequence = 1, .cell = {.kind = RecordKind::put, .value = value}};
    const std::size_t body = LogRecord::bytes_for(record);
    // In memory each page has a page fault. Other file systems may map more of a file at each of them.
    const char* const memory = ::access("/dev/shm", W_OK) == 0 ? "/dev/shm" : nullptr;
    const auto taken = [&](bool ahead) {
        const TemporaryDirectory directory(memory);
        auto log = LogOf<log::Mapped, threads::Many>::open(
                       {.environment = Environment::system(), .directory = directory.path()},
                       {.segment_bytes_min = 4_MiB, .segment_bytes_max = 4_MiB})
                       .value();
        REQUIRE(log->rotate(body));
        const auto append = [&] {
            LogRecord::write(log->begin(body), record);
            REQUIRE(log->commit(FrameKind::records, body));
        };
        for (int times = 0; times < 16; ++times) append();
        if (ahead) log->prepare_ahead(true);
        const long before = page_faults();
        append();
        return page_faults() - before;
    };
    const long pages = 128_KiB / 4096;
    const long alone = taken(false);
    if (alone < pages) {
        MESSAGE("this system maps more than a page at each page fault: nothing can be saved");
        return;
    }
    CHECK(alone - taken(true) > pages / 2); // sanitizers cause some page faults of their own
}

TEST_CASE("prefaulting scales with recent writes and unsynced bytes up to 4 MiB") {
    log::detail::Prefault lead;
    LogPosition synced{};
    using ByteRange = std::pair<std::size_t, std::size_t>;
    const auto next = [&](SegmentNumber number, std::uint32_t used) {
        const auto stretch = lead.advance({number, used}, synced, 64_MiB);
        return stretch.empty() ? ByteRange{} : ByteRange{stretch.begin, stretch.end};
    };
    CHECK(next(1, 8'000) == ByteRange{8'000, 9'000});
    CHECK(next(1, 8'000) == ByteRange{});
    CHECK(next(1, 80'000) == ByteRange{80'000, 90'000});
    CHECK(next(1, 81'000) == ByteRange{}); // 90,000 bytes are already prepared
    CHECK(next(1, 60'000'000) == ByteRange{60'000'000, 60'000'000 + 4_MiB});
    synced = {1, 60'000'000}; // the prepared pages were written out and have left the page table
    CHECK(next(1, 60'008'000) == ByteRange{60'008'000, 60'009'000});
    CHECK(next(1, 1'000) == ByteRange{}); // frames were withdrawn
    CHECK(next(2, 8'000) == ByteRange{8'000, 10'000});
    CHECK(next(2, 64_MiB) == ByteRange{});
}
