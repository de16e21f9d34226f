// Tests how a log finds and verifies the frame that contains an address.
#include <kvilt/log/mapped.hpp>
#include <kvilt/log/written.hpp>
#include <kvilt/testing/laws/log.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include <atomic>
#include <set>
#include <thread>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

template <class L>
struct FramedLog {
    static constexpr std::uint64_t identity = 7;

    MemoryWorld world{{.file_bytes_max = 1_MiB}};
    laws::detail::LogHarness<L, threads::Many> harness{
        {.environment = world.environment(), .directory = "d", .identity = identity}, laws::small_segments<L>(), 11};

    FramedLog() {
        REQUIRE(world.files().create_directory("d"));
        REQUIRE(harness.recover(0, 0) == "");
    }

    // The records of each frame of the active segment that has any.
    std::vector<Bytes> frames() {
        const std::uint32_t number = harness.log().active();
        std::vector<Bytes> all;
        std::uint32_t at = FileHeader::bytes;
        while (const auto frame = frame_at(harness.log().contents(number), identity, {number, at})) {
            if (!frame->records.empty()) all.push_back(frame->records);
            at = static_cast<std::uint32_t>(frame->end());
        }
        return all;
    }

    bool finds(Bytes records, std::size_t offset) {
        const Result<Bytes> found = harness.log().verify_at(records.data() + offset);
        return found && found->data() == records.data() && found->size() == records.size();
    }

    // Commits two records. The first one's value is zeros, which forge(address, position) may fill in.
    template <class Forge>
    Bytes commit_pair(Forge forge, std::size_t value_bytes = 32) {
        const std::size_t first = LogRecord::bytes_for(0, 8, value_bytes),
                          bytes = first + LogRecord::bytes_for(0, 8, 8);
        if (harness.log().room() < bytes) REQUIRE(harness.log().rotate(bytes));
        char* const at = harness.log().begin(bytes);
        LogRecord::write(at, {"key 0001", 1, {.value = std::string(value_bytes, '\0')}});
        LogRecord::write(at + first, {"key 0002", 2, {.value = "01234567"}});
        char* const value = at + first - value_bytes;
        const std::uint32_t number = harness.log().active();
        forge(value, LogPosition{number, static_cast<std::uint32_t>(value - harness.log().contents(number).data())});
        REQUIRE(harness.log().commit(FrameKind::records, bytes));
        return {at, bytes};
    }
};

} // namespace

TEST_CASE_TEMPLATE("every address leads to its frame, in growing and in reused segments", L, log::Mapped,
                   log::Written) {
    FramedLog<L> scene;
    log::detail::FrameIndex index; // asked directly too, because the log would fall back to a search
    std::set<const char*> memories;
    std::set<std::uint32_t> numbers;
    for (std::uint64_t step = 0; step < 400; ++step) {
        REQUIRE(scene.harness.append());
        if (numbers.insert(scene.harness.log().active()).second) scene.harness.free_oldest();
        memories.insert(scene.harness.log().contents(scene.harness.log().active()).data());
        if (step % 3 == 0) continue;
        const std::vector<Bytes> frames = scene.frames();
        for (std::uint64_t probe = 0; probe < 4; ++probe) {
            const Bytes records = frames[mix(step, probe) % frames.size()];
            const Bytes segment = scene.harness.log().contents(scene.harness.log().active());
            const auto first = static_cast<std::size_t>(records.data() - segment.data());
            for (const std::size_t offset :
                 {std::size_t{0}, std::size_t(mix(probe, step) % records.size()), records.size() - 1}) {
                REQUIRE(scene.finds(records, offset));
                const LogPosition inside{scene.harness.log().active(), static_cast<std::uint32_t>(first + offset)};
                REQUIRE(index.find(segment, inside) == first - Frame::header_bytes);
            }
        }
    }
    CHECK(memories.size() < numbers.size());
}

TEST_CASE("a value that is a valid frame is not taken for one") {
    FramedLog<log::Written> scene;
    const Bytes records = scene.commit_pair([](char* at, LogPosition position) {
        seal_frame(at, FramedLog<log::Written>::identity, position, {}, FrameKind::records, 0);
    });
    for (std::size_t offset = 0; offset < records.size(); ++offset) REQUIRE(scene.finds(records, offset));
}

TEST_CASE("damage is reported for its frame alone, and only while it lasts") {
    for (const bool is_indexed : {false, true})
        for (std::size_t bit = 0; bit < 8 * (Frame::header_bytes + 8); ++bit) {
            FramedLog<log::Written> scene;
            std::vector<Bytes> frames;
            // A wrong length leads into the zeros, which look like the lengths of empty frames.
            for (int frame = 0; frame < 4; ++frame) frames.push_back(scene.commit_pair([](char*, LogPosition) {}, 832));
            REQUIRE(scene.frames() == frames);
            if (is_indexed) REQUIRE(scene.finds(frames.back(), 0));

            // The bits of the second frame's header, and then those of its first key.
            char* const header = const_cast<char*>(frames[1].data()) - Frame::header_bytes;
            char& byte = header[bit / 8 + (bit / 8 < Frame::header_bytes ? 0 : LogRecord::header_bytes)];
            const auto flip = [&] { byte = static_cast<char>(byte ^ 1 << bit % 8); };
            flip();
            CHECK(scene.finds(frames[0], 0));
            for (const Bytes later : {frames[3], frames[2]}) CHECK(scene.finds(later, later.size() - 1));
            const Result<Bytes> found = scene.harness.log().verify_at(frames[1].data());
            REQUIRE((!found && found.error() == Errc::corruption));

            flip();
            for (const Bytes records : frames) REQUIRE(scene.finds(records, records.size() - 1));
        }
}

// ThreadSanitizer reports it if the false header is tried, because the lengths of its first record are a link.
TEST_CASE_TEMPLATE("frames are verified while the writer appends and changes links", L, log::Mapped, log::Written) {
    FramedLog<L> scene;
    SUBCASE("in an intact segment") {}
    SUBCASE("after a damaged length") {
        const_cast<char*>(scene.commit_pair([](char*, LogPosition) {}).data())[-9] = 1;
    }
    const auto false_header = [](char* at, LogPosition) {
        const std::uint64_t words[] = {std::uint64_t{40} << 32 | 1, 0};
        std::memcpy(at, words, sizeof words);
    };
    std::vector<Bytes> frames(200);
    std::atomic<std::size_t> committed = 0, rounds = 0, wrong = 0;
    const auto verify = [&] {
        for (std::size_t count = 0; count < frames.size(); ++rounds) {
            count = committed;
            for (std::size_t at = 0; at < count; ++at) wrong += !scene.finds(frames[at], frames[at].size() - 1);
            std::this_thread::yield();
        }
    };
    std::thread first(verify), second(verify);
    for (Bytes& records : frames) {
        records = scene.commit_pair(false_header);
        for (const std::size_t seen = rounds; rounds == seen;) std::this_thread::yield();
        ++committed;
        for (std::size_t at = 0; at < committed; ++at)
            Frame{.records = frames[at]}.for_each(
                [](LogRecord& record) { record.set_older(record.older() == nullptr ? &record : nullptr); });
    }
    first.join();
    second.join();
    CHECK(wrong == 0);
}

// Each damaged length below makes a parser take a link for a length. ThreadSanitizer reports a plain load of it, and
// using it after another load has passed the bounds check reads beyond the segment.
TEST_CASE("a damaged length that leads to a changing link is reported") {
    FramedLog<log::Written> scene;
    const Bytes damaged = scene.commit_pair([](char*, LogPosition) {});
    const Bytes intact = scene.commit_pair([](char* at, LogPosition) {
        const std::uint64_t false_header[] = {std::uint64_t{40} << 32 | 1, 0};
        std::memcpy(at, false_header, sizeof false_header);
    });
    for (int frame = 0; frame < 2; ++frame) scene.commit_pair([](char*, LogPosition) {});
    const auto lengthen = [&](std::ptrdiff_t field, std::uint32_t bytes) {
        char* const at = const_cast<char*>(damaged.data()) + field;
        kvilt::detail::coding::store(at, kvilt::detail::coding::load<std::uint32_t>(at) + bytes);
    };
    constexpr std::ptrdiff_t frame_length = -12;
    SUBCASE("the next header is a link") { lengthen(frame_length, 16); }
    SUBCASE("the next header is in a value") { lengthen(frame_length, 48); }
    SUBCASE("the frame takes the next header for a record") { lengthen(frame_length, 32); }
#ifndef KVILT_THREAD_SANITIZER // the checksum reads the link here, and fails for either value
    constexpr std::ptrdiff_t last_value_length = 64 + 20;
    SUBCASE("a record ends in the next frame") { lengthen(frame_length, 88), lengthen(last_value_length, 64); }
#endif

    std::atomic<bool> done = false;
    std::atomic<std::size_t> changes = 0;
    std::thread writer([&] {
        for (; !done; changes.fetch_add(1, std::memory_order_relaxed))
            Frame{.records = intact}.for_each(
                [](LogRecord& record) { record.set_older(record.older() == nullptr ? &record : nullptr); });
    });
    std::size_t wrong = 0;
    for (int round = 0; round < 20'000 || changes.load(std::memory_order_relaxed) < 1000; ++round) {
        wrong += !scene.finds(intact, intact.size() - 1) || !scene.finds(intact, 56);
        wrong += scene.harness.log().verify_frames({scene.harness.log().active(), 0}).ok();
    }
    done = true;
    writer.join();
    CHECK(wrong == 0);
}
