// Benchmarks of the logs: appends of records of 132 bytes (header, key and value), and recovery from the files.
#include <kvilt/env/system.hpp>
#include <kvilt/log/buffered.hpp>
#include <kvilt/log/mapped.hpp>
#include <kvilt/log/none.hpp>
#include <kvilt/log/written.hpp>

#include "../measuring.hpp"
#include "fixture.hpp"

namespace {

using namespace bench;
using namespace kvilt;
using namespace kvilt::ext;
using kvilt::detail::LogContext;
using kvilt::detail::LogOf;
using kvilt::detail::LogScan;
using kvilt::detail::SegmentNumber;

constexpr std::size_t value_bytes_of_132 = 132 - LogRecord::header_bytes - key_bytes;
constexpr std::size_t body_bytes = LogRecord::bytes_for(0, key_bytes, value_bytes_of_132);
constexpr std::size_t recovered_records = 100'000;

LogContext context(const std::string& directory) {
    return {.environment = Environment::system(), .directory = directory, .identity = 7};
}

// All segments have the same size. Freed segments are reused, unless `reuse` is false.
template <class L>
typename L::Options segments(bool reuse) {
    typename L::Options options;
    options.segment_bytes_min = options.segment_bytes_max = 16_MiB;
    if constexpr (requires { options.spare_bytes_max; }) options.spare_bytes_max = reuse ? 64_MiB : 0;
    return options;
}

class Appender {
public:
    template <class Log>
    void append(Log& log) {
        if (log.room() < body_bytes) rotate(log);
        LogRecord::write(log.begin(body_bytes), {.key = key_, .sequence = ++sequence_, .cell = {.value = value_}});
        benchmark::DoNotOptimize(log.commit(FrameKind::records, body_bytes).value());
    }

    // Keeps at most two segments, so that any number of appends fits on the disk.
    bool keep_two_segments = true;

private:
    template <class Log>
    void rotate(Log& log) {
        const SegmentNumber full = log.active();
        log.rotate(body_bytes).value();
        if (keep_two_segments && full != 0) log.free(full);
    }

    std::string key_ = std::string(key_bytes, 'k');
    std::string value_ = std::string(value_bytes_of_132, 'v');
    Sequence sequence_ = 0;
};

// The time includes rotations to new segments.
template <class L>
void append(benchmark::State& state, bool reuse) {
    const TemporaryDirectory directory("");
    const auto log = LogOf<L>::open(context(directory.path()), segments<L>(reuse)).value();
    log->scan({}).value();
    Appender appender;
    if (reuse) // this first round creates the segments that are reused later
        for (std::size_t bytes = 0; bytes < 64_MiB; bytes += body_bytes) appender.append(*log);
    for ([[maybe_unused]] auto _ : state) appender.append(*log);
    state.SetBytesProcessed(state.iterations() * static_cast<std::int64_t>(body_bytes + Frame::header_bytes));
}

// Mostly the time of the device, if the directory for temporary files is on a device at all.
template <class L>
void append_and_sync(benchmark::State& state) {
    const TemporaryDirectory directory("");
    const auto log = LogOf<L>::open(context(directory.path()), segments<L>(true)).value();
    log->scan({}).value();
    Appender appender;
    for ([[maybe_unused]] auto _ : state) {
        appender.append(*log);
        log->sync().value();
    }
}

template <class L>
struct FilledLog {
    FilledLog() {
        const auto log = LogOf<L>::open(context(directory.path()), segments<L>(true)).value();
        log->scan({}).value();
        Appender appender;
        appender.keep_two_segments = false;
        for (std::size_t n = 0; n < recovered_records; ++n) appender.append(*log);
        log->seal().value();
    }
    TemporaryDirectory directory{""};
};

// Opens the log, scans it, which checks every frame, and replays it, which reads every record. The files are in memory.
template <class L>
void recover(benchmark::State& state) {
    auto& filled = fixture("", [] { return std::make_shared<FilledLog<L>>(); });
    while (state.KeepRunningBatch(recovered_records)) {
        const auto log = LogOf<L>::open(context(filled.directory.path()), segments<L>(true)).value();
        const LogScan scan = log->scan({}).value();
        std::size_t found = 0;
        log->replay(scan,
                    [&](const Frame& frame) -> Result<void> {
                        frame.for_each([&](const LogRecord& record) { found += record.key().size() / key_bytes; });
                        return {};
                    })
            .value();
        if (found != recovered_records) state.SkipWithError("records are missing");
    }
}

template <class L>
void add(const std::string& name) {
    const std::string place = "log/" + name;
    benchmark::RegisterBenchmark((place + "/append").c_str(), append<L>, true);
    benchmark::RegisterBenchmark((place + "/append_to_new_segments").c_str(), append<L>, false);
    if constexpr (L::provides.has(Capability::durable)) {
        benchmark::RegisterBenchmark((place + "/append_and_sync").c_str(), append_and_sync<L>)->UseRealTime();
        benchmark::RegisterBenchmark((place + "/recover").c_str(), recover<L>);
    }
}

[[maybe_unused]] const bool registered = [] {
    add<log::None>("None");
    add<log::Mapped>("Mapped");
    add<log::Written>("Written");
    add<log::Buffered>("Buffered");
    return true;
}();

} // namespace
