// Injects I/O faults into a log.
#include <kvilt/log/buffered.hpp>
#include <kvilt/log/mapped.hpp>
#include <kvilt/log/written.hpp>
#include <kvilt/testing/laws/log.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

using namespace kvilt;
using namespace kvilt::testing;
using kvilt::detail::LogContext;
using kvilt::detail::LogOf;
using kvilt::detail::SegmentNumber;

namespace {

template <class L>
struct LogFixture {
    MemoryWorld world{{.file_bytes_max = 1_MiB}};
    laws::detail::LogHarness<L> harness;

    explicit LogFixture(typename L::Options options = laws::small_segments<L>()) : harness(context(world), options, 3) {
        REQUIRE(world.files().create_directory("d"));
        REQUIRE(harness.recover(0, 0) == "");
    }

    static LogContext context(MemoryWorld& world) {
        return {.environment = world.environment(), .directory = "d", .identity = 7};
    }

    // Checks the recovery after a power loss, once with only the synced data and once with all data.
    void check_recovery() {
        for (const bool all : {false, true}) {
            const auto after = world.crash(all ? CrashChoice::everything() : CrashChoice::nothing_unsynced());
            laws::detail::LogHarness<L> again(context(*after), laws::small_segments<L>(), 3);
            again.model = harness.model;
            CHECK(again.recover() == "");
        }
    }
};

} // namespace

TEST_CASE_TEMPLATE("a failed sync is never retried on the same file", L, log::Mapped, log::Written, log::Buffered) {
    LogFixture<L> fixture;
    auto& harness = fixture.harness;
    REQUIRE(harness.append());
    REQUIRE(harness.sync());
    REQUIRE(harness.append());
    const LogPosition synced = harness.log().synced();
    fixture.world.inject({.kind = CallKind::sync});
    CHECK_FALSE(harness.sync());
    const std::uint64_t syncs = fixture.world.calls(CallKind::sync);
    CHECK_FALSE(harness.sync());
    CHECK(harness.error->code == Errc::io);
    CHECK_FALSE(harness.seal());
    CHECK(fixture.world.calls(CallKind::sync) == syncs);
    CHECK(harness.log().synced() == synced);
    fixture.check_recovery();

    // To go on, the log copies the records of the failed segment to a new one and makes those durable; then it frees
    // the failed segment.
    const SegmentNumber failed = harness.log().active();
    REQUIRE(harness.rotate());
    REQUIRE(harness.append());
    CHECK_FALSE(harness.sync());
    CHECK(harness.log().sync(harness.log().active()));
    CHECK(harness.log().synced() == synced);
    fixture.check_recovery();
    harness.free_oldest();
    CHECK(harness.log().synced() == harness.log().end());
    REQUIRE(harness.sync());
    CHECK(harness.log().segments() == std::vector<SegmentNumber>{failed + 1});
    fixture.check_recovery();
    CHECK(harness.check_segments() == "");
}

TEST_CASE("positions in freed segments count as synced") {
    LogFixture<log::Mapped> fixture;
    REQUIRE(fixture.harness.append());
    REQUIRE(fixture.harness.rotate());
    REQUIRE(fixture.harness.append());
    CHECK(fixture.harness.log().synced() < LogPosition{1, FileHeader::bytes});
    fixture.harness.free_oldest();
    CHECK(fixture.harness.log().synced() == LogPosition{2, 0});
}

TEST_CASE("the file of a failed segment is not reused") {
    for (const bool fails : {false, true}) {
        LogFixture<log::Mapped> fixture({.segment_bytes_min = 4_KiB, .segment_bytes_max = 4_KiB});
        REQUIRE(fixture.harness.append());
        if (fails) fixture.world.inject({.kind = CallKind::sync});
        CHECK(fixture.harness.sync() == !fails);
        REQUIRE(fixture.harness.rotate());
        REQUIRE(fixture.harness.append());
        fixture.harness.free_oldest();
        fixture.harness.remove_freed();
        CHECK(fixture.world.files().exists("d/log-000001").value() == !fails);
    }
}

TEST_CASE_TEMPLATE("a file that is freed during a failing sync is not reused", L, log::Mapped, log::Written,
                   log::Buffered) {
    LogFixture<L> fixture({.segment_bytes_min = 4_KiB, .segment_bytes_max = 4_KiB});
    auto& harness = fixture.harness;
    REQUIRE(harness.append());
    REQUIRE(harness.rotate());
    REQUIRE(harness.append());
    fixture.world.inject({.kind = CallKind::sync});
    fixture.world.on_call([&](const Call& call) {
        if (call.kind == CallKind::sync && call.failed) harness.free_oldest();
    });
    CHECK(harness.sync());
    harness.remove_freed();
    REQUIRE_FALSE(fixture.world.files().exists("d/log-000001").value());
    REQUIRE(harness.rotate());
    REQUIRE(harness.append());
    CHECK(harness.sync());
}

TEST_CASE("the file with records wins if two files have the same segment number") {
    LogFixture<log::Written> fixture({.segment_bytes_min = 4_KiB, .segment_bytes_max = 4_KiB});
    auto& harness = fixture.harness;
    for (int segment = 0; segment < 3; ++segment) {
        REQUIRE(harness.rotate());
        REQUIRE(harness.append());
    }
    REQUIRE(harness.sync());
    for (int segment = 0; segment < 2; ++segment) harness.free_oldest();
    const std::string spare = "d/log-000001"; // the first of two files to be reused
    REQUIRE(fixture.world.files().exists(spare).value());
    fixture.world.inject({.kind = CallKind::write, .bytes_done = FileHeader::bytes});
    REQUIRE_FALSE(harness.rotate());
    REQUIRE(harness.rotate());
    REQUIRE_FALSE(fixture.world.files().exists(spare).value());
    REQUIRE(harness.append());
    REQUIRE(harness.sync());
    const auto after =
        fixture.world.crash(CrashChoice([](const Unsynced& item) { return item.kind != Unsynced::Kind::name; }));
    REQUIRE(after->files().exists(spare).value()); // its removal was not durable
    laws::detail::LogHarness<log::Written> again(fixture.context(*after), laws::small_segments<log::Written>(), 3);
    again.model = harness.model;
    CHECK(again.recover() == "");
}

TEST_CASE("a failed commit is never replayed however much of it was written") {
    for (const std::uint64_t bytes_done : {std::uint64_t{0}, std::uint64_t{30}, std::uint64_t{1'000'000}}) {
        LogFixture<log::Written> fixture;
        auto& harness = fixture.harness;
        REQUIRE(harness.append());
        const LogPosition end = harness.log().end();
        fixture.world.inject({.kind = CallKind::write, .bytes_done = bytes_done});
        CHECK_FALSE(harness.append());
        CHECK(harness.log().end() == end);
        REQUIRE(harness.rotate());
        REQUIRE(harness.append()); // the same frame, in its new place
        REQUIRE(harness.append());
        const auto after = fixture.world.kill();
        laws::detail::LogHarness<log::Written> again(fixture.context(*after), laws::small_segments<log::Written>(), 3);
        again.model = harness.model;
        CHECK(again.recover(3, 3) == "");
    }
}

TEST_CASE_TEMPLATE("an aborted commit is not replayed even if it was synced", L, log::Mapped, log::Written,
                   log::Buffered) {
    LogFixture<L> fixture;
    auto& harness = fixture.harness;
    REQUIRE(harness.append());
    const LogPosition from = harness.log().end();
    const std::size_t body_bytes = harness.content().body_bytes(1);
    REQUIRE(harness.log().room() >= body_bytes);
    harness.content().write(1, harness.log().begin(body_bytes));
    REQUIRE(harness.log().prepare_commit(ext::FrameKind::records, body_bytes));
    REQUIRE(harness.sync()); // covers the whole file, including the prepared frame
    harness.log().abort_commit({.operation = "commit"});
    CHECK(harness.log().end() == from);
    CHECK(harness.log().synced() == from);
    REQUIRE(harness.log().rewrite_to_new_file());
    fixture.check_recovery(); // no later segment hides the frame yet
    REQUIRE(harness.rotate());
    REQUIRE(harness.append()); // the same frame, in its new place
    REQUIRE(harness.append());
    fixture.check_recovery();
    const auto after = fixture.world.kill();
    laws::detail::LogHarness<L> again(fixture.context(*after), laws::small_segments<L>(), 3);
    again.model = harness.model;
    CHECK(again.recover(harness.survives_process ? 3 : 1, 3) == "");
}

TEST_CASE_TEMPLATE("a failed rotation changes nothing", L, log::Mapped, log::Written, log::Buffered) {
    for (const CallKind kind :
         {CallKind::create, CallKind::reserve, CallKind::map, CallKind::sync_directory, CallKind::write}) {
        CAPTURE(name_of(kind));
        LogFixture<L> fixture;
        auto& harness = fixture.harness;
        REQUIRE(harness.append());
        REQUIRE(harness.sync());
        const std::vector<std::string> files = fixture.world.files().list("d").value();
        const std::size_t disk = harness.log().disk_bytes();
        fixture.world.inject({.kind = kind, .os_code = ENOSPC, .bytes_done = 64});
        if (harness.rotate()) continue; // this log makes no call of that kind
        CHECK(harness.error->code == Errc::full);
        CHECK(harness.log().active() == 1);
        CHECK(harness.log().next_number() == 2);
        CHECK(harness.log().disk_bytes() == disk);
        CHECK(fixture.world.files().list("d").value() == files);
        REQUIRE(harness.append());
        REQUIRE(harness.rotate());
        CHECK(harness.log().active() == 2);
        REQUIRE(harness.append());
        fixture.check_recovery(); // the removed file may come back
        REQUIRE(harness.sync());
        fixture.check_recovery();
    }
}

TEST_CASE("after a failed header write the log abandons the old segment because the new file may reappear") {
    LogFixture<log::Written> fixture;
    auto& harness = fixture.harness;
    REQUIRE(harness.append());
    fixture.world.inject({.kind = CallKind::write, .call = 2, .bytes_done = FileHeader::bytes});
    REQUIRE_FALSE(harness.rotate());
    REQUIRE(harness.append());
    REQUIRE(harness.sync());
    const auto after =
        fixture.world.crash(CrashChoice([](const Unsynced& item) { return item.kind != Unsynced::Kind::name; }));
    laws::detail::LogHarness<log::Written> again(fixture.context(*after), laws::small_segments<log::Written>(), 3);
    again.model = harness.model;
    CHECK(again.recover() == "");
}

TEST_CASE_TEMPLATE("a full disk blocks only rotations and they resume when space is freed", L, log::Mapped,
                   log::Written, log::Buffered) {
    LogFixture<L> fixture;
    auto& harness = fixture.harness;
    REQUIRE(harness.append());
    fixture.world.set_capacity(fixture.world.used_bytes());
    CHECK_FALSE(harness.rotate());
    CHECK(harness.error->code == Errc::full);
    REQUIRE(harness.append());
    REQUIRE(harness.sync());
    fixture.world.set_capacity(detail::memory::unlimited);
    REQUIRE(harness.rotate());
    REQUIRE(harness.append());
    REQUIRE(harness.seal());
    fixture.check_recovery();
}

TEST_CASE_TEMPLATE("no I/O fault loses a synced record", L, log::Mapped, log::Written, log::Buffered) {
    std::uint64_t calls = 1000;
    for (std::uint64_t fail_at = 1; fail_at <= calls; ++fail_at) {
        LogFixture<L> fixture;
        fixture.world.inject({.call = fail_at, .os_code = fail_at % 2 == 0 ? EIO : ENOSPC, .bytes_done = fail_at * 8});
        const std::uint64_t before = fixture.world.calls();
        bool failed = false;
        for (std::uint64_t step = 0; step < 100 && !failed; ++step)
            failed = !laws::step_log(fixture.harness, mix(5, step) >> 8);
        if (!failed) calls = fixture.world.calls() - before;
        fixture.world.clear_faults();
        fixture.check_recovery();
        REQUIRE(fixture.harness.rotate());
        REQUIRE(fixture.harness.append());
        fixture.check_recovery();
        CHECK(fixture.harness.check_segments() == "");
    }
    CHECK(calls < 1000);
}

TEST_CASE("a read error during recovery is not mistaken for the end of the log") {
    LogFixture<log::Written> fixture;
    for (int frame = 0; frame < 5; ++frame) REQUIRE(fixture.harness.append());
    REQUIRE(fixture.harness.rotate());
    REQUIRE(fixture.harness.append());
    for (std::uint64_t call = 1; call <= 4; ++call) {
        const auto after = fixture.world.kill();
        after->inject({.kind = CallKind::read, .call = call});
        auto log = LogOf<log::Written>::open(fixture.context(*after), {}).value();
        CHECK(log->scan({}).error().code == Errc::io);
    }
}

TEST_CASE_TEMPLATE("recovery re-persists records that it read from the page cache after a failed sync", L, log::Mapped,
                   log::Written, log::Buffered) {
    LogFixture<L> fixture;
    REQUIRE(fixture.harness.append());
    REQUIRE(fixture.harness.append());
    fixture.world.inject({.kind = CallKind::sync});
    CHECK_FALSE(fixture.harness.sync());
    const auto after = fixture.world.kill();
    laws::detail::LogHarness<L> again(fixture.context(*after), laws::small_segments<L>(), 3);
    again.model = fixture.harness.model;
    REQUIRE(again.recover(2, 2) == "");
    const auto later = after->crash(CrashChoice::nothing_unsynced());
    laws::detail::LogHarness<L> third(fixture.context(*later), laws::small_segments<L>(), 3);
    third.model = again.model;
    CHECK(third.recover(2, 2) == "");
}

TEST_CASE("settle() makes an externally copied log durable") {
    LogFixture<log::Written> fixture;
    REQUIRE(fixture.harness.append());
    MemoryWorld copy({.file_bytes_max = 1_MiB});
    REQUIRE(copy.files().create_directory("d"));
    auto file = copy.files().open("d/log-000001", OpenMode::create).value();
    REQUIRE(file->write_at(0, fixture.world.contents("d/log-000001").value()));
    laws::detail::LogHarness<log::Written> harness(fixture.context(copy), laws::small_segments<log::Written>(), 3);
    harness.model = fixture.harness.model;
    REQUIRE(harness.recover(1, 1) == "");
    const auto after = copy.crash(CrashChoice::nothing_unsynced());
    laws::detail::LogHarness<log::Written> again(fixture.context(*after), laws::small_segments<log::Written>(), 3);
    again.model = harness.model;
    CHECK(again.recover(1, 1) == "");
}
