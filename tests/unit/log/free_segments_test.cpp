// Tests how the files of free segments are deleted or reused.
#include <kvilt/log/buffered.hpp>
#include <kvilt/log/mapped.hpp>
#include <kvilt/log/written.hpp>
#include <kvilt/testing/laws/log.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include <cerrno>

using namespace kvilt;
using namespace kvilt::testing;
using kvilt::detail::LogContext;

namespace {

// A log that keeps no free segments for reuse. One is free: d/log-000001, whose sync failed.
template <class L>
struct LogWithFreeSegment {
    MemoryWorld world{{.file_bytes_max = 1_MiB}};
    laws::detail::LogHarness<L, threads::Many> harness;

    explicit LogWithFreeSegment(std::size_t idle_bytes_max = 64_KiB)
        : harness(LogContext{.environment = world.environment(), .directory = "d", .identity = 7},
                  options(idle_bytes_max), 3) {
        REQUIRE(world.files().create_directory("d"));
        REQUIRE(harness.recover(0, 0) == "");
        REQUIRE(harness.append());
        world.inject({.kind = CallKind::sync});
        REQUIRE_FALSE(harness.sync());
        REQUIRE(harness.rotate());
        REQUIRE(harness.append());
        harness.free_oldest();
    }
    static typename L::Options options(std::size_t idle_bytes_max) {
        auto options = laws::small_segments<L>();
        options.spare_bytes_max = idle_bytes_max;
        return options;
    }

    bool has(const char* path) { return world.files().exists(path).value(); }
};

} // namespace

TEST_CASE_TEMPLATE("a free segment's file is deleted in the background and counts toward the size until then", L,
                   log::Mapped, log::Written, log::Buffered) {
    LogWithFreeSegment<L> one;
    auto& log = one.harness.log();
    const std::size_t used = log.capacity_bytes(log.active());
    CHECK(one.has("d/log-000001"));
    CHECK(log.disk_bytes() > used);
    CHECK(one.world.calls(CallKind::remove) == 0);
    log.remove_freed();
    CHECK_FALSE(one.has("d/log-000001"));
    CHECK(log.disk_bytes() == used);
    log.remove_freed(); // the second call does nothing
    CHECK(one.world.calls(CallKind::remove) == 1);
}

TEST_CASE("a free segment's file is deleted immediately if it exists only in memory") {
    LogWithFreeSegment<log::Buffered> one(0);
    CHECK_FALSE(one.has("d/log-000001"));
    CHECK(one.harness.log().memory_bytes() == one.harness.log().capacity_bytes(one.harness.log().active()));
}

TEST_CASE("closing a log removes the files of free segments") {
    LogWithFreeSegment<log::Mapped> one;
    one.harness.close();
    CHECK_FALSE(one.has("d/log-000001"));
    CHECK(one.has("d/log-000002"));
}

TEST_CASE("a rotation on a full disk deletes free segments and retries") {
    LogWithFreeSegment<log::Mapped> one;
    one.world.inject({.kind = CallKind::reserve, .os_code = ENOSPC});
    REQUIRE(one.harness.rotate());
    CHECK_FALSE(one.has("d/log-000001"));
    REQUIRE(one.harness.append());
    CHECK(one.harness.check_segments() == "");
    one.world.inject({.kind = CallKind::reserve, .os_code = ENOSPC});
    CHECK_FALSE(one.harness.rotate()); // there is no free segment left
    CHECK(one.harness.error == Errc::full);
}
