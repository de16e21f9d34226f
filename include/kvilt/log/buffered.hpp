// A write-ahead log that buffers commits and writes them in 64 KiB blocks.
// See docs/policies/log.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/log/anonymous_memory.hpp>
#include <kvilt/detail/log/segment_log.hpp>

#include <mutex>

namespace kvilt::inline KVILT_ABI::log {

namespace detail {

// The buffer holds copies of the frames, because the engine may still be linking the original records while another
// thread writes the buffer to the file.
template <ThreadsTag Threads>
class BufferedMemory : public AnonymousMemory {
public:
    static constexpr const char* policy = "log::Buffered";
    static constexpr std::size_t block_bytes = 64_KiB;

    Result<void> append(File& file, std::size_t from, std::size_t count) {
        const std::lock_guard lock(mutex_);
        if (from == 0) start(0);
        if (count > block_bytes) { // a large frame bypasses the buffer
            KVILT_TRY(write(file));
            KVILT_TRY(file.write_at(written_, {data() + from, count}));
            written_ += count;
            return {};
        }
        block_.append(data() + from, count);
        return block_.size() < block_bytes ? Result<void>{} : write(file);
    }

    Result<void> flush(File& file) {
        const std::lock_guard lock(mutex_);
        return write(file);
    }

    void reopen(std::size_t end) {
        const std::lock_guard lock(mutex_);
        start(end);
    }

    void will_sync(std::size_t, std::size_t) const noexcept {}
    void will_append(std::size_t, std::size_t) const noexcept {}
    void file_replaced(std::size_t end) noexcept {
        const std::lock_guard lock(mutex_);
        block_.clear();
        written_ = end;
    }

    Result<StoredBytes> stored(File& file, std::size_t end) const {
        const std::lock_guard lock(mutex_);
        return AnonymousMemory::stored(file, std::min(end, loaded_ ? end : written_));
    }

private:
    void start(std::size_t at) {
        block_.clear();
        block_.reserve(2 * block_bytes); // so that no commit allocates
        written_ = at;
        loaded_ = false;
    }

    Result<void> write(File& file) {
        if (block_.empty()) return {};
        KVILT_TRY(file.write_at(written_, block_));
        written_ += block_.size();
        block_.clear();
        return {};
    }

    mutable typename Threads::Mutex mutex_;
    std::string block_;       // frames that have been appended but not yet written
    std::size_t written_ = 0; // the file offset of block_
    bool loaded_ = true;      // the segment was read from a file and has not been reopened for writing
};

} // namespace detail

/// A write-ahead log (WAL) that collects commits in a buffer and makes one system call for every 64 KiB.
///
/// If the process crashes, the commits still in the buffer are lost, and the store recovers a prefix of the commits. A
/// commit survives both a crash and a power loss once it has been synced. The file format is shared with log::Mapped
/// and log::Written, so you can switch between these policies when you reopen a store.
struct Buffered {
    /// The sync mode and segment sizes, shared by all file-backed logs.
    using Options = log::Options;
    /// This policy fills the log slot.
    static constexpr Slot slot = Slot::log;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "log::Buffered";
    /// The identifier of the on-disk format, which a store records at creation and checks on every open.
    static constexpr std::string_view format = "log/1";
    /// Data persists across restarts and can be synced to disk.
    static constexpr Capabilities provides{Capability::durable, Capability::syncs};
    /// Buffered commits are lost if the process crashes.
    static constexpr bool survives_process = false;

    /// Checks the options.
    /// @retval Errc::invalid_option A segment size or `sync_interval` is out of range.
    static Result<void> validate(const Options& options) { return options.validate("log::Buffered"); }

    /// The log implementation. LogPolicy describes its operations.
    template <ext::ThreadsTag Threads>
    using Log = detail::SegmentLog<Threads, detail::BufferedMemory<Threads>>;
};

} // namespace kvilt::inline KVILT_ABI::log

#include <kvilt/detail/core/restore_macros.def>
