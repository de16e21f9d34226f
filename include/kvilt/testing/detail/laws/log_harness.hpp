// Drives a log alongside a model of its expected contents. The contents of frame n depend only on the seed and n.
#pragma once

#include <kvilt/log/concept.hpp>
#include <kvilt/testing/detail/namespaces.hpp>

#include <deque>
#include <string>

/// @cond
namespace kvilt::inline KVILT_ABI::testing::laws::detail {

// Generates the records of each frame. One in 50 has `large_bytes`, by default more than the smallest segment.
class LogContent {
public:
    explicit LogContent(std::uint64_t seed, std::size_t large_bytes = 6000) noexcept
        : seed_(seed), large_bytes_(large_bytes) {}

    std::size_t records(std::uint64_t index) const noexcept { return 1 + draw(index, 0) % 3; }

    Record record(std::uint64_t index, std::size_t nth, std::string& bytes) const {
        const std::uint64_t shape = draw(index, 10 + nth);
        const std::size_t value_bytes = shape % 50 == 0 ? large_bytes_ : shape % 200;
        bytes.assign("key " + std::to_string(index) + "/" + std::to_string(nth));
        const std::size_t key_bytes = bytes.size();
        for (std::size_t at = 0; at < value_bytes; ++at) bytes.push_back(static_cast<char>(mix(shape, at)));
        const Bytes all = bytes;
        return {
            .key = all.substr(0, key_bytes),
            .sequence = 4 * index + nth + 1,
            .cell = {.kind = shape % 7 == 0 ? RecordKind::tombstone : RecordKind::put, .value = all.substr(key_bytes)}};
    }

    std::size_t body_bytes(std::uint64_t index) const {
        std::size_t sum = 0;
        std::string bytes;
        for (std::size_t nth = 0; nth < records(index); ++nth) sum += LogRecord::bytes_for(record(index, nth, bytes));
        return sum;
    }

    void write(std::uint64_t index, char* at) const {
        std::string bytes;
        for (std::size_t nth = 0; nth < records(index); ++nth)
            at += LogRecord::write(at, record(index, nth, bytes))->bytes();
    }

    // Whether `found` is the nth record of frame `index`.
    bool equals(std::uint64_t index, std::size_t nth, const LogRecord& found) const {
        std::string bytes;
        const Record wanted = record(index, nth, bytes);
        return found.key() == wanted.key && found.sequence() == wanted.sequence && found.stamp().empty() &&
               found.kind() == wanted.cell.kind && found.value() == wanted.cell.value;
    }

private:
    std::uint64_t draw(std::uint64_t index, std::uint64_t what) const noexcept { return mix(mix(seed_, index), what); }

    std::uint64_t seed_;
    std::size_t large_bytes_;
};

// The expected contents of a log. Tests copy the model to check the log after a simulated power loss.
struct LogModel {
    struct Segment {
        SegmentNumber number;
        std::uint64_t first; // its first frame
    };
    LogState state{};               // stands in for the manifest; changes to it are durable immediately
    std::deque<Segment> segments{}; // segments with frames, in commit order
    std::uint64_t first = 0;        // all earlier frames were freed
    std::uint64_t committed = 0;    // frames whose commit succeeded
    std::uint64_t begun = 0;        // frames whose commit was called
    std::uint64_t synced = 0;       // frames that survive power loss
};

// Drives a log and its model. Functions that return a string describe the violated law, or return an empty string if
// there is none. Errors from the log are stored in `error`.
template <LogPolicy L, ThreadsTag Threads = threads::One>
class LogHarness {
public:
    using Log = LogOf<L, Threads>;
    static constexpr bool durable = L::provides.has(Capability::durable);
    static constexpr bool survives_process = L::provides.has(Trait::survives_process);

    LogHarness(LogContext context, typename L::Options options, std::uint64_t seed, std::size_t large_bytes = 6000)
        : context_(std::move(context)), options_(options), content_(seed, large_bytes), seed_(seed) {}

    LogModel model{};
    std::optional<Error> error{};
    LogScan scan{};
    bool like_engine = false; // whether to write sync marks, and to reopen the last segment after recovery

    Log& log() noexcept { return *log_; }
    void close() noexcept { log_.reset(); }
    const LogContent& content() const noexcept { return content_; }

    // Opens and recovers the log. It must contain the frames [first, n) with `least` <= n <= `most`.
    std::string recover(std::uint64_t least, std::uint64_t most) {
        log_.reset();
        auto opened = Log::open(context_, options_);
        if (!opened) return fails("open", std::move(opened).error());
        log_ = std::move(*opened);
        auto scanned = log_->scan(model.state);
        if (!scanned) return fails("scan", std::move(scanned).error());
        scan = std::move(*scanned);
        std::uint64_t index = model.first;
        if (std::string violation = replay(index); !violation.empty()) return violation;
        if (index < least)
            return says("recovery lost frame " + std::to_string(index) + ", but " + std::to_string(least) +
                        " frames must survive");
        if (index > most) return says("recovery found frames that were never committed");
        model.committed = model.begun = index;
        return context_.read_only ? std::string{} : finish_recovery();
    }

    // Recovers after a power loss. The log must contain a prefix that includes every synced frame.
    std::string recover() { return recover(std::max(model.first, model.synced), model.begun); }

    bool append() {
        const std::size_t body_bytes = content_.body_bytes(model.committed);
        if (log_->room() < body_bytes && !rotate(body_bytes)) return false;
        content_.write(model.committed, log_->begin(body_bytes));
        model.begun = model.committed + 1;
        if (model.segments.empty() || model.segments.back().number != log_->active())
            model.segments.push_back({log_->active(), model.committed});
        if (!kept(log_->commit(FrameKind::records, body_bytes))) return false;
        ++model.committed;
        return true;
    }

    bool rotate(std::size_t body_bytes = 1) { return kept(log_->rotate(body_bytes)); }

    bool end_segment() { return kept(log_->end_segment()); }

    bool sync() {
        const std::uint64_t covers = model.committed;
        if (!kept(log_->sync())) return false;
        model.synced = std::max(model.synced, covers);
        if constexpr (durable)
            if (like_engine) log_->mark_synced();
        return true;
    }

    void prepare_ahead([[maybe_unused]] bool may_grow = true) {
        if constexpr (durable) log_->prepare_ahead(may_grow);
    }

    void remove_freed() {
        if constexpr (durable) log_->remove_freed();
    }

    bool seal() {
        if (!kept(log_->seal())) return false;
        model.synced = model.committed;
        return true;
    }

    // Frees the oldest segment, unless it is the active one.
    void free_oldest() {
        if (model.segments.size() < 2) return;
        const SegmentNumber number = model.segments.front().number;
        model.segments.pop_front();
        model.first = model.segments.front().first;
        const auto is = [number](const SealedSegment& segment) { return segment.number == number; };
        if (std::erase_if(model.state.sealed, is) == 0) model.state.freed.push_back(number);
        log_->free(number);
    }

    // Checks that every frame of the model is in the segment that the log reports.
    std::string check_segments() const {
        std::uint64_t index = model.first;
        std::vector<SegmentNumber> numbers;
        for (std::size_t at = 0; at < model.segments.size(); ++at) {
            const SegmentNumber number = model.segments[at].number;
            const std::uint64_t end = at + 1 < model.segments.size() ? model.segments[at + 1].first : model.committed;
            if (index < end) numbers.push_back(number);
            if (std::string violation = check_segment(number, index, end); !violation.empty()) return violation;
        }
        std::vector<SegmentNumber> found = log_->segments();
        // Ignore segments without records, such as one that contains only a seal frame.
        std::erase_if(found, [this](SegmentNumber number) {
            bool empty = true;
            log_->for_each(number, [&empty](LogRecord&) { empty = false; });
            return empty;
        });
        if (found != numbers) return says("segments() does not match the segments that hold frames");
        return {};
    }

    std::string says(const std::string& law) const { return law + " (seed " + std::to_string(seed_) + ")"; }

private:
    std::string replay(std::uint64_t& index) {
        model.segments.clear();
        std::string violation;
        auto replayed = log_->replay(scan, [&](const Frame& frame) -> Result<void> {
            if (frame.records.empty() || !violation.empty()) return {}; // a seal or a sync mark
            if (model.segments.empty() || model.segments.back().number != frame.position.number)
                model.segments.push_back({frame.position.number, index});
            std::size_t nth = 0;
            frame.for_each([&](LogRecord& record) {
                if (!content_.equals(index, nth++, record))
                    violation = says("replay() returns a wrong record in frame " + std::to_string(index));
            });
            if (nth != content_.records(index)) violation = says("a frame was only partially recovered");
            ++index;
            return {};
        });
        if (!replayed) return fails("replay", std::move(replayed).error());
        return violation;
    }

    std::string finish_recovery() {
        auto sealed = log_->finish_recovery(scan);
        if (!sealed) return fails("finish_recovery", std::move(sealed).error());
        model.state = {.sealed = std::move(*sealed), .unlisted_from = log_->next_number()};
        model.synced = model.committed;
        if (log_->synced() != log_->end()) return says("synced() differs from end() after recovery");
        if constexpr (durable)
            if (like_engine) model.state.reopened = log_->reopen_last();
        if (model.state.reopened.number != 0) {
            model.state.sealed.pop_back();
            model.state.unlisted_from = model.state.reopened.number;
        }
        return {};
    }

    std::string check_segment(SegmentNumber number, std::uint64_t& index, std::uint64_t end) const {
        std::size_t nth = 0;
        std::string violation;
        log_->for_each(number, [&](LogRecord& record) {
            if (!content_.equals(index, nth, record)) violation = says("for_each() visits a wrong record");
            if (log_->segment_of(&record) != number) violation = says("segment_of() returns the wrong segment");
            if (++nth == content_.records(index)) {
                nth = 0;
                ++index;
            }
        });
        if (violation.empty() && (index != end || nth != 0)) return says("for_each() does not visit all records");
        if (violation.empty() && log_->used_bytes(number) > log_->capacity_bytes(number))
            return says("used_bytes() exceeds capacity_bytes() for a segment");
        return violation;
    }

    template <class T>
    bool kept(Result<T> result) {
        if (!result) error = std::move(result).error();
        return result.has_value();
    }

    std::string fails(const char* what, Error its) {
        error = std::move(its);
        return says(std::string(what) + " fails: " + error->message());
    }

    LogContext context_;
    typename L::Options options_;
    LogContent content_;
    std::uint64_t seed_;
    std::unique_ptr<Log> log_{};
};

} // namespace kvilt::inline KVILT_ABI::testing::laws::detail
/// @endcond
