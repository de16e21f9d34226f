// Calls a log policy's Writer, and provides the locking that LogPolicy promises.
#pragma once

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/env/no_wait.hpp>
#include <kvilt/log/concept.hpp>

#include <algorithm>
#include <mutex>
#include <optional>
#include <string>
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

// Takes the place of ImmediateWriter under threads::Many, and differs from it only if NoWait::allows_write_behind().
// docs/decisions/0123-reduce-the-overhead-of-a-mirror.md
//
// 1. Any other append first writes the bytes that are held back, so the file has no gap before it.
// 2. The mutex is not held during a write, because an append must not wait for a flush on a hung disk. Two threads may
//    therefore both write the same bytes.
// 3. Only a small share of the bytes since the last flush is held back, so occasional writes are never delayed.
class WriteBehindWriter {
public:
    WriteBehindWriter(File& file, std::size_t offset) noexcept : file_(file), end_(offset) {}

    Result<void> append(Bytes bytes) {
        const std::size_t at = std::exchange(end_, end_ + bytes.size());
        if (bytes.size() <= held_bytes_max && kvilt::detail::NoWait::allows_write_behind()) return hold(at, bytes);
        if (std::exchange(has_held_, false)) KVILT_TRY(write_held(std::unique_lock(mutex_)));
        return file_.write_at(at, bytes);
    }

    // Any thread may call these three.
    Result<void> flush() {
        std::unique_lock lock(mutex_);
        burst_bytes_ = 0;
        return write_held(std::move(lock));
    }
    Result<void> sync() const { return file_.sync(); }
    std::size_t written(std::size_t end) const {
        const std::lock_guard lock(mutex_);
        return held_.empty() ? end : std::min(end, held_at_);
    }

private:
    static constexpr std::size_t held_bytes_max = 8_KiB;

    Result<void> hold(std::size_t at, Bytes bytes) {
        std::unique_lock lock(mutex_);
        if (held_.empty()) held_at_ = at;
        held_ += bytes;
        has_held_ = true;
        burst_bytes_ += bytes.size();
        if (held_.size() <= std::min(burst_bytes_ / 64, held_bytes_max)) return {};
        return write_held(std::move(lock));
    }

    Result<void> write_held(std::unique_lock<std::mutex> lock) {
        if (held_.empty()) return {};
        const std::string bytes = held_;
        const std::size_t at = held_at_, end = at + bytes.size();
        lock.unlock();
        KVILT_TRY(file_.write_at(at, bytes));
        lock.lock();
        if (held_at_ < end) held_.erase(0, end - std::exchange(held_at_, end));
        return {};
    }

    File& file_;
    std::size_t end_;
    bool has_held_ = false;
    mutable std::mutex mutex_{}; // guards the following three
    std::string held_{};
    std::size_t held_at_ = 0;
    std::size_t burst_bytes_ = 0;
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
        } else if constexpr (writes_behind) {
            if (writer_) return writer_->flush();
        }
        return {};
    }

    Result<void> sync(File& file) const { return writer_ ? writer_->sync() : file.sync(); }

    // Returns how many of the segment's first `end` bytes are known to be in the file.
    std::size_t written(std::size_t end) const {
        if constexpr (buffers) {
            const std::lock_guard lock(mutex_);
            if (writer_) return std::min(end, flushed_);
        } else if constexpr (writes_behind) {
            if (writer_) return writer_->written(end);
        }
        return end;
    }

private:
    static constexpr bool buffers = !Policy::provides.has(Trait::survives_process);
    static constexpr bool writes_behind =
        Threads::many && !Policy::maps_files && std::is_same_v<typename Policy::Writer, ImmediateWriter>;

    std::optional<std::conditional_t<writes_behind, WriteBehindWriter, typename Policy::Writer>> writer_;
    [[KVILT_NO_UNIQUE_ADDRESS]] mutable std::conditional_t<buffers, typename Threads::Mutex, NoOptions> mutex_{};
    std::size_t appended_ = 0; // file offsets, which advance only if `buffers`
    std::size_t flushed_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::log::detail
