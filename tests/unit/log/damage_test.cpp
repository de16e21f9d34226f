// Tests log recovery from corrupt, torn, missing and foreign files.
#include <kvilt/log/buffered.hpp>
#include <kvilt/log/mapped.hpp>
#include <kvilt/log/written.hpp>
#include <kvilt/testing/laws/log.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../from_environment.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using kvilt::detail::LogContext;
using kvilt::detail::LogOf;
using kvilt::detail::LogScan;
using kvilt::detail::SegmentNumber;

namespace {

using Harness = laws::detail::LogHarness<log::Written>;

std::uint64_t seed() { return from_environment("KVILT_SEED", 1); }

// A directory with segments 1, 2, 3 in the files log-000001 to log-000003, with four frames each, as a process left it.
struct LogFiles {
    MemoryWorld world{{.file_bytes_max = 1_MiB}};
    laws::detail::LogModel model{};
    std::vector<LogPosition> ends{}; // the end of each frame

    enum class Close { killed, synced_in_second, sealed };

    explicit LogFiles(Close how) {
        REQUIRE(world.files().create_directory("d"));
        Harness harness = open();
        REQUIRE(harness.recover(0, 0) == "");
        for (int frame = 0; frame < 12; ++frame) {
            if (frame > 0 && frame % 4 == 0) REQUIRE(harness.rotate());
            REQUIRE(harness.append());
            ends.push_back(harness.log().end());
            if (how == Close::synced_in_second && frame == 6) REQUIRE(harness.sync());
        }
        if (how == Close::sealed) REQUIRE(harness.seal());
        REQUIRE(harness.log().segments() == std::vector<SegmentNumber>{1u, 2u, 3u});
        model = harness.model;
    }

    Harness open(std::uint64_t identity = 7, bool read_only = false) {
        return {{.environment = world.environment(), .directory = "d", .identity = identity, .read_only = read_only},
                laws::small_segments<log::Written>(),
                seed()};
    }

    static std::string path(SegmentNumber number) { return "d/log-00000" + std::to_string(number); }

    // The offset in its file at which frame `index` begins.
    std::uint64_t begin(std::size_t index) const { return index % 4 == 0 ? 64 : ends[index - 1].offset; }

    // Recovers a copy, so that the scene does not change. Returns the number of recovered frames, or the error.
    struct Found {
        std::uint64_t frames = 0;
        LogScan scan{};
        std::string broken{};
        std::optional<Error> error{};
    };
    Found recover(std::uint64_t identity = 7) {
        const auto copy = world.kill();
        Harness harness({.environment = copy->environment(), .directory = "d", .identity = identity},
                        laws::small_segments<log::Written>(), seed());
        harness.model = model;
        Found found;
        found.broken = harness.recover(0, 12);
        found.frames = harness.model.committed;
        found.scan = harness.scan;
        found.error = harness.error;
        return found;
    }

    void check_refused(const std::string& reason) {
        const Found found = recover();
        REQUIRE(found.error);
        CHECK(found.error->code == Errc::corruption);
        CAPTURE(found.error->subject);
        CHECK(found.error->subject.find(reason) != std::string::npos);
    }

    void check_cut(std::uint64_t frames, LogPosition at) {
        const Found found = recover();
        CHECK(found.broken == "");
        CHECK(found.frames == frames);
        CHECK(found.scan.cut == at);
        CHECK(found.scan.bytes_cut > 0);
        CHECK_FALSE(found.scan.clean);
    }

    // Overwrites a range with zeros, like sectors that never reached the device.
    void zero(SegmentNumber number, std::uint64_t from, std::uint64_t to) {
        std::string bytes = world.contents(path(number)).value();
        std::fill(bytes.begin() + static_cast<std::ptrdiff_t>(from), bytes.begin() + static_cast<std::ptrdiff_t>(to),
                  '\0');
        REQUIRE(world.replace(path(number), bytes));
    }
};

} // namespace

TEST_CASE("an intact log is recovered completely") {
    for (const auto how : {LogFiles::Close::killed, LogFiles::Close::synced_in_second, LogFiles::Close::sealed}) {
        LogFiles log_files(how);
        const auto found = log_files.recover();
        CHECK(found.broken == "");
        CHECK(found.frames == 12);
        CHECK(found.scan.bytes_cut == 0);
        CHECK(found.scan.clean == (how == LogFiles::Close::sealed));
    }
}

TEST_CASE("a tear at any byte of the last frames loses only the torn frames") {
    LogFiles log_files(LogFiles::Close::killed);
    const std::string whole = log_files.world.contents(LogFiles::path(3)).value();
    for (std::uint64_t at = log_files.begin(9); at < log_files.ends[11].offset; ++at) {
        std::uint64_t frames = 9;
        while (log_files.ends[frames].offset <= at) ++frames;
        CAPTURE(at);
        for (const char fill : {'\0', '\xff'}) {
            std::string torn = whole.substr(0, at);
            torn.resize(whole.size(), fill);
            REQUIRE(log_files.world.replace(LogFiles::path(3), torn));
            const auto found = log_files.recover();
            REQUIRE(found.broken == "");
            // The lost bytes may all have been zero: padding of a record, or the high bytes of a small number.
            const bool nothing_torn = whole.compare(at, log_files.ends[frames].offset - at, torn, at,
                                                    log_files.ends[frames].offset - at) == 0;
            REQUIRE(found.frames == frames + (nothing_torn ? 1 : 0));
        }
        REQUIRE(log_files.world.truncate(LogFiles::path(3), 0));
        REQUIRE(log_files.world.replace(LogFiles::path(3), whole.substr(0, at)));
        REQUIRE(log_files.recover().frames == frames);
    }
}

TEST_CASE("every flipped bit in a sealed log is detected") {
    LogFiles log_files(LogFiles::Close::sealed);
    std::size_t links = 0;
    for (std::uint64_t frame = 0; frame < 12; ++frame) links += 8 * laws::detail::LogContent(seed()).records(frame);
    for (const SegmentNumber number : {1u, 2u, 3u}) {
        const std::uint64_t end = log_files.ends[number * 4 - 1].offset + (number == 3 ? Frame::header_bytes : 0);
        for (std::uint64_t at = 0; at < end; ++at) {
            const auto mask = static_cast<unsigned char>(1u << (mix(seed(), at) % 8));
            REQUIRE(log_files.world.flip(LogFiles::path(number), at, mask));
            const auto found = log_files.recover();
            REQUIRE(log_files.world.flip(LogFiles::path(number), at, mask));
            CAPTURE(number);
            CAPTURE(at);
            if (found.error) {
                REQUIRE(found.error->code == Errc::corruption);
            } else {
                // The bit is in the link of a record, which is not part of its content, or in the seal itself. Then no
                // record is lost.
                REQUIRE(found.broken == "");
                REQUIRE(found.frames == 12);
                if (number == 3 && at >= log_files.ends[11].offset)
                    REQUIRE_FALSE(found.scan.clean);
                else
                    --links;
            }
        }
    }
    CHECK(links == 0);
}

TEST_CASE("recovery rejects corruption before a synced position and reports its location and cause") {
    LogFiles log_files(LogFiles::Close::synced_in_second);
    REQUIRE(log_files.world.flip(LogFiles::path(1), log_files.begin(2) + 40, 1));
    log_files.check_refused("d/log-000001 at offset " + std::to_string(log_files.begin(2)) + ": no valid frame");
}

TEST_CASE("corruption after the last synced position is reported and truncated along with later segments") {
    for (std::size_t frame = 7; frame < 11; ++frame) {
        LogFiles log_files(LogFiles::Close::synced_in_second);
        const auto number = static_cast<SegmentNumber>(frame / 4 + 1);
        REQUIRE(log_files.world.flip(LogFiles::path(number), log_files.begin(frame) + 40, 1));
        log_files.check_cut(frame, {number, static_cast<std::uint32_t>(log_files.begin(frame))});
    }
}

TEST_CASE("a rotated segment that lacks its end is a hole even though nothing follows in its file") {
    LogFiles log_files(LogFiles::Close::killed);
    log_files.zero(1, log_files.begin(3), log_files.ends[3].offset);
    log_files.check_cut(3, {1, static_cast<std::uint32_t>(log_files.begin(3))});

    LogFiles synced(LogFiles::Close::synced_in_second);
    synced.zero(1, synced.begin(3), synced.ends[3].offset);
    synced.check_refused("d/log-000001 at offset");
}

TEST_CASE("a missing segment is a hole") {
    for (const bool by_header : {false, true}) {
        for (const SegmentNumber number : {1u, 2u}) {
            LogFiles log_files(LogFiles::Close::killed);
            if (by_header)
                log_files.zero(number, 0, 64);
            else
                REQUIRE(log_files.world.files().remove(LogFiles::path(number)));
            log_files.check_cut((number - 1) * 4, {number, 0});

            LogFiles synced(LogFiles::Close::sealed);
            if (by_header)
                synced.zero(number, 0, 64);
            else
                REQUIRE(synced.world.files().remove(LogFiles::path(number)));
            synced.check_refused(by_header ? "the header is damaged" : "is missing");
        }
    }
}

TEST_CASE("a corrupt header in the last segment is detected because frames follow it") {
    LogFiles killed(LogFiles::Close::killed);
    killed.zero(3, 0, 64);
    killed.check_cut(8, {3, 0});
    auto log =
        LogOf<log::Written>::open({.environment = killed.world.environment(), .directory = "d", .identity = 7}, {})
            .value();
    REQUIRE(log->scan({}));
    CHECK(log->next_number() > 3); // its number is not used again

    LogFiles sealed(LogFiles::Close::sealed);
    sealed.zero(3, 0, 64);
    sealed.check_refused("d/log-000003 at offset 0: the header is damaged");
}

TEST_CASE("segments listed in the manifest must be complete") {
    LogFiles log_files(LogFiles::Close::killed);
    log_files.model.state = {.sealed = {{1, log_files.ends[3].offset}, {2, log_files.ends[7].offset}},
                             .unlisted_from = 3};
    CHECK(log_files.recover().frames == 12);
    REQUIRE(log_files.world.flip(LogFiles::path(2), log_files.begin(7) + 40, 1));
    log_files.check_refused("d/log-000002 at offset " + std::to_string(log_files.begin(7)));
    REQUIRE(log_files.world.files().remove(LogFiles::path(2)));
    log_files.check_refused("segment 2, which the manifest lists, is missing");
}

TEST_CASE("segments that the manifest excludes are ignored") {
    LogFiles log_files(LogFiles::Close::killed);
    log_files.model.state = {.unlisted_from = 2, .freed = {}};
    log_files.model.first = 4;
    CHECK(log_files.recover().frames == 12);
    log_files.model.state = {.unlisted_from = 4};
    log_files.model.first = 12;
    const auto found = log_files.recover();
    CHECK(found.scan.segments.empty());
    CHECK(found.scan.clean);
}

TEST_CASE("files from a newer format or another store are rejected by name") {
    LogFiles log_files(LogFiles::Close::killed);
    const std::string whole = log_files.world.contents(LogFiles::path(2)).value();
    const auto check_incompatible = [&](const FileHeader& header, const std::string& reason) {
        std::string other = whole;
        header.write(other.data(), "log");
        REQUIRE(log_files.world.replace(LogFiles::path(2), other));
        const auto found = log_files.recover();
        REQUIRE(found.error);
        CHECK(found.error->code == Errc::incompatible);
        CHECK(found.error->subject.find(reason) != std::string::npos);
    };
    check_incompatible({.version = 9, .number = 2, .identity = 7}, "version 9, and this program reads version 1");
    check_incompatible({.number = 2, .identity = 8}, "belongs to another store");
}

TEST_CASE("files that are not named like segments are left untouched") {
    LogFiles log_files(LogFiles::Close::killed);
    for (const char* name : {"d/log-1", "d/log-000001.bak", "d/log-99999999999", "d/CURRENT"})
        REQUIRE(log_files.world.replace(name, "mine"));
    CHECK(log_files.recover().frames == 12);
}

TEST_CASE("recovery from random bytes is safe") {
    LogFiles log_files(LogFiles::Close::synced_in_second);
    std::string whole[3];
    for (SegmentNumber number : {1u, 2u, 3u})
        whole[number - 1] = log_files.world.contents(LogFiles::path(number)).value();
    for (std::uint64_t round = 0; round < 600; ++round) {
        const std::uint64_t draw = mix(seed(), round);
        const auto number = static_cast<SegmentNumber>(draw % 3 + 1);
        std::string bytes = whole[number - 1];
        for (unsigned edit = 0; edit <= draw / 3 % 4; ++edit) {
            const std::uint64_t at = mix(draw, edit);
            const std::size_t place = at % (at % 5 == 0 ? bytes.size() : log_files.ends[number * 4 - 1].offset);
            bytes[place] = static_cast<char>(at >> 32);
        }
        if (draw % 7 == 0) bytes.resize(mix(draw, 99) % bytes.size());
        REQUIRE(log_files.world.replace(LogFiles::path(number), bytes));
        CAPTURE(round);
        const auto found = log_files.recover();
        if (found.error)
            REQUIRE((found.error->code == Errc::corruption || found.error->code == Errc::incompatible));
        else
            REQUIRE(found.broken == "");
        REQUIRE(log_files.world.replace(LogFiles::path(number), whole[number - 1]));
    }
}

TEST_CASE("truncating a log scan recovers the records before the cut") {
    LogFiles log_files(LogFiles::Close::killed);
    Harness harness = log_files.open();
    auto log =
        LogOf<log::Written>::open({.environment = log_files.world.environment(), .directory = "d", .identity = 7}, {});
    REQUIRE(log);
    LogScan scan = (*log)->scan({}).value();
    scan.truncate(log_files.ends[5]);
    CHECK(scan.bytes_cut == log_files.ends[7].offset - log_files.ends[5].offset + log_files.ends[11].offset - 64);
    std::uint64_t frames = 0;
    REQUIRE((*log)->replay(scan, [&](const Frame&) -> Result<void> { return ++frames, Result<void>{}; }));
    CHECK(frames == 6);
    const auto sealed = (*log)->finish_recovery(scan);
    REQUIRE(sealed);
    REQUIRE(sealed->size() == 2);
    CHECK(sealed->back().end == log_files.ends[5].offset);
    CHECK((*log)->next_number() == 4);
}

TEST_CASE_TEMPLATE("a read-only log is replayed without changing any file", L, log::Mapped, log::Written,
                   log::Buffered) {
    LogFiles log_files(LogFiles::Close::killed);
    const std::string before = log_files.world.contents(LogFiles::path(1)).value();
    const LogContext context{
        .environment = log_files.world.environment(), .directory = "d", .identity = 7, .read_only = true};
    auto log = LogOf<L>::open(context, {}).value();
    const LogScan scan = log->scan({}).value();
    std::uint64_t frames = 0;
    REQUIRE(log->replay(scan, [&](const Frame& frame) -> Result<void> {
        frame.for_each([](LogRecord& record) { record.set_older(&record); });
        return ++frames, Result<void>{};
    }));
    CHECK(frames == 12);
    CHECK(log->finish_recovery(scan).error().code == Errc::read_only);
    CHECK(log->rotate(1).error().code == Errc::read_only);
    CHECK(log_files.world.contents(LogFiles::path(1)).value() == before);
}

TEST_CASE("every log policy can read the files of the others") {
    LogFiles log_files(LogFiles::Close::sealed);
    const auto frames_by = [&]<class L>(L) {
        const auto copy = log_files.world.kill();
        laws::detail::LogHarness<L> harness({.environment = copy->environment(), .directory = "d", .identity = 7},
                                            laws::small_segments<L>(), seed());
        CHECK(harness.recover(12, 12) == "");
    };
    frames_by(log::Mapped{});
    frames_by(log::Buffered{});
}

namespace {

// A file with data in only one page. It counts the bytes that were read.
class SparseFile final : public File {
public:
    static constexpr std::uint64_t data = 512_KiB;

    Result<std::size_t> read_at(std::uint64_t, char*, std::size_t) const override { return std::size_t{0}; }
    Result<void> write_at(std::uint64_t, Bytes) override { return {}; }
    Result<void> sync() override { return {}; }
    std::uint64_t seek_data(std::uint64_t offset) const noexcept override {
        asked.push_back(offset);
        return offset <= data ? data : ~std::uint64_t{0};
    }
    Result<std::uint64_t> size() const override { return std::uint64_t{0}; }
    Result<void> resize(std::uint64_t) override { return {}; }
    Result<void> reserve(std::uint64_t) override { return {}; }
    Result<std::unique_ptr<Mapping>> map(MapMode) override { return std::unique_ptr<Mapping>(); }
    Result<void> close() override { return {}; }

    mutable std::vector<std::uint64_t> asked{};
};

} // namespace

TEST_CASE("a search for frames skips holes without reading them") {
    const std::string zeros(1_MiB, '\0');
    const SparseFile file;
    CHECK(log::detail::frames_anywhere(zeros, &file, 7, 1).bytes == 0);
    CHECK(file.asked == std::vector<std::uint64_t>{FileHeader::bytes, SparseFile::data + 64_KiB});
}
