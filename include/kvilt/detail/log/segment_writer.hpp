// Calls a log policy's Writer, and provides the locking that LogPolicy promises.
#pragma once

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/log/concept.hpp>

#include <algorithm>
#include <mutex>
#include <optional>
#include <utility>

namespace kvilt::inline KVILT_ABI::log::detail {

// The Writer of log::Written and log::Mapped.
class ImmediateWriter {
public:
    ImmediateWriter(File& file, std::size_t offset) noexcept : file_(file), offset_(offset) {}

    Result<void> append(Bytes bytes) { return file_.write_at(std::exchange(offset_, offset_ + bytes.size()), bytes); }
    Result<void> sync() const { return file_.sync(); }

private:
    File& file_;
    std::size_t offset_;
};

// A segment has a Writer from start() on. It has none if commits go through a mapping, or if it was recovered and not
// reopened. No other call may overlap start() or stop().
template <ThreadsTag Threads, class Policy>
class SegmentWriter {
public:
    void start(File& file, std::size_t offset) {
        writer_.emplace(file, offset);
        appended_ = flushed_ = offset;
    }
    void stop() noexcept { writer_.reset(); }

    // The caller holds the engine's writer lock.
    Result<void> append(Bytes bytes) {
        KVILT_ASSERT(writer_.has_value());
        if constexpr (buffers) {
            const std::lock_guard lock(mutex_);
            auto done = writer_->append(bytes);
            if (done) appended_ += bytes.size();
            return done;
        } else {
            return writer_->append(bytes);
        }
    }

    Result<void> flush() {
        if constexpr (buffers) {
            const std::lock_guard lock(mutex_);
            if (writer_) KVILT_TRY(writer_->flush());
            flushed_ = appended_;
        }
        return {};
    }

    Result<void> sync(File& file) const { return writer_ ? writer_->sync() : file.sync(); }

    // Returns how many of the segment's first `end` bytes are known to be in the file.
    std::size_t written(std::size_t end) const {
        if constexpr (buffers) {
            const std::lock_guard lock(mutex_);
            if (writer_) return std::min(end, flushed_);
        }
        return end;
    }

private:
    static constexpr bool buffers = !Policy::provides.has(Trait::survives_process);

    std::optional<typename Policy::Writer> writer_;
    [[KVILT_NO_UNIQUE_ADDRESS]] mutable std::conditional_t<buffers, typename Threads::Mutex, NoOptions> mutex_{};
    std::size_t appended_ = 0; // file offsets, which advance only if `buffers`
    std::size_t flushed_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::log::detail
