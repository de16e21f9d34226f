// Plants in a log policy's Writer each bug that the laws must find.
#include <kvilt/log/file_log.hpp>
#include <kvilt/testing/laws/log_crash.hpp>

#include <doctest/doctest.h>

#include <cerrno>

namespace {

using namespace kvilt;
using namespace kvilt::testing;

enum class WriterBug {
    none,
    ignores_offset,
    changes_bytes,
    skips_sync,
    hides_sync_error,
    hides_write_error,
    forgets_after_error,
    overflows,
    reorders_large_frame,
    holds_back,
    throws_errors
};
WriterBug writer_bug = WriterBug::none;

// Has a buffer that is larger than the segments of laws::small_segments().
class PlantedWriter {
public:
    PlantedWriter(File& file, std::size_t offset)
        : file_(file), offset_(writer_bug == WriterBug::ignores_offset ? 0 : offset) {}

    Result<void> append(Bytes bytes) {
        if (writer_bug == WriterBug::reorders_large_frame && bytes.size() > 64_KiB)
            held_.insert(0, bytes);
        else
            held_ += bytes;
        if (writer_bug == WriterBug::changes_bytes) held_.back() ^= 1;
        if (held_.size() < 64_KiB) return {};
        if (writer_bug == WriterBug::overflows) held_.resize(64_KiB);
        return write();
    }

    Result<void> sync() const {
        if (writer_bug == WriterBug::skips_sync) return {};
        const auto synced = file_.sync();
        return writer_bug == WriterBug::hides_sync_error ? Result<void>() : synced;
    }

protected:
    Result<void> write() {
        const auto written = held_.empty() ? Result<void>() : file_.write_at(offset_, held_);
        if (writer_bug == WriterBug::throws_errors) written.value();
        if (written || writer_bug == WriterBug::hides_write_error || writer_bug == WriterBug::forgets_after_error)
            offset_ += std::exchange(held_, {}).size();
        return writer_bug == WriterBug::hides_write_error ? Result<void>() : written;
    }

private:
    File& file_;
    std::size_t offset_;
    std::string held_;
};

struct PlantedBuffering : ext::FileLog {
    static constexpr std::string_view name = "PlantedBuffering";
    static constexpr Capabilities provides{Capability::durable, Capability::syncs};
    struct Writer : PlantedWriter {
        using PlantedWriter::PlantedWriter;
        Result<void> flush() { return write(); }
    };
};

struct PlantedMapping : ext::FileLog {
    static constexpr std::string_view name = "PlantedMapping";
    static constexpr Capabilities provides{Capability::durable, Capability::syncs, Trait::survives_process};
    static constexpr bool maps_files = true;
    struct Writer : PlantedWriter {
        using PlantedWriter::PlantedWriter;
        Result<void> append(Bytes bytes) {
            KVILT_TRY(PlantedWriter::append(bytes));
            return writer_bug == WriterBug::holds_back ? Result<void>() : write();
        }
    };
};

template <class L>
std::string violation_with(WriterBug bug) {
    writer_bug = bug;
    return laws::check_log_crashes<L>(2, 20);
}

} // namespace

TEST_CASE("the log laws accept a correct writer and find each bug in one that buffers") {
    using enum WriterBug;
    CHECK(violation_with<PlantedBuffering>(none) == "");
    for (const WriterBug bug : {ignores_offset, changes_bytes, skips_sync})
        CHECK_MESSAGE(violation_with<PlantedBuffering>(bug).contains("; crashed "), static_cast<int>(bug));
    for (const WriterBug bug : {hides_sync_error, hides_write_error, forgets_after_error})
        CHECK_MESSAGE(violation_with<PlantedBuffering>(bug).ends_with(" failed"), static_cast<int>(bug));
    for (const WriterBug bug : {overflows, reorders_large_frame})
        CHECK_MESSAGE(violation_with<PlantedBuffering>(bug).ends_with("a long run of appends"), static_cast<int>(bug));
}

TEST_CASE("an exception from a log policy keeps its cause") {
    writer_bug = WriterBug::throws_errors;
    MemoryWorld world;
    world.files().create_directory("log").value();
    using Log = kvilt::detail::LogOf<PlantedBuffering>;
    const auto wal = Log::open({.environment = world.environment(), .directory = "log", .identity = 7}, {}).value();
    wal->finish_recovery(wal->scan({}).value()).value();
    wal->rotate(0).value();
    world.inject({.kind = CallKind::write, .call = 1, .os_code = EIO});
    const Error error = wal->sync().error();
    CHECK(error == Errc::io);
    CHECK(error.os_code == EIO);
}

TEST_CASE("the log laws check the writer of a policy that maps its files") {
    CHECK(violation_with<PlantedMapping>(WriterBug::none) == "");
    CHECK(violation_with<PlantedMapping>(WriterBug::holds_back).contains("recovery lost frame"));
}
