// Tests that a growing log holds one file descriptor. sandbox_test.cpp checks that a sync still covers the other files.
#include <kvilt/env/system.hpp>
#include <kvilt/log/mapped.hpp>
#include <kvilt/testing/laws/log.hpp>

#include <doctest/doctest.h>

#include "../env/temporary_directory.hpp"
#include <filesystem>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

using MappedHarness = laws::detail::LogHarness<log::Mapped>;

void append_until_segments(MappedHarness& harness, std::size_t count) {
    while (harness.log().segments().size() < count) {
        REQUIRE(harness.append());
        harness.prepare_ahead();
    }
}

std::size_t descriptors_within(const std::string& directory) {
    std::size_t count = 0;
    for (const auto& entry : std::filesystem::directory_iterator("/proc/self/fd")) {
        std::error_code closed;
        count += std::filesystem::read_symlink(entry, closed).parent_path() == std::filesystem::canonical(directory);
    }
    return count;
}

} // namespace

TEST_CASE("a small log with default options keeps only its active file open, and prepares no other") {
    const TemporaryDirectory directory;
    MappedHarness harness({.environment = Environment::system(), .directory = directory.path(), .identity = 7}, {}, 3);
    REQUIRE(harness.recover(0, 0) == "");
    REQUIRE(harness.append());
    const bool has_mapped_writes =
        Environment::system().files->open(directory / "log-000001", OpenMode::read).value()->overwrites_in_place();
    for (std::size_t segments = 1; segments <= 4; ++segments) {
        append_until_segments(harness, segments);
        CHECK(descriptors_within(directory.path()) == (has_mapped_writes ? 1 : segments));
    }
    CHECK(harness.sync());
    CHECK(harness.log().verify().ok());
    CHECK(harness.check_segments() == "");
}

TEST_CASE("segments do not count as outgrown while a cap sets their size") {
    log::detail::SegmentSizes sizes(64_KiB, 64_MiB, 1_MiB);
    sizes.grow(0, 0);
    sizes.grow(0, 0);
    CHECK(sizes.outgrown_below() == 128_KiB);
    for (int segment = 0; segment < 20; ++segment) sizes.grow(0, 0);
    sizes.limit(3_MiB); // as for one large value in a store without SSTables
    CHECK(sizes.outgrown_below() == 0);
}
