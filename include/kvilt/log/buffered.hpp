// The log that collects commits in a buffer and writes 64 KiB at a time.
// docs/policies/log.md
#pragma once

#include <kvilt/detail/log/anonymous_memory.hpp>
#include <kvilt/detail/log/segment_log.hpp>

#include <mutex>

namespace kvilt::log {

namespace detail {

// The buffer holds copies of the appended frames, because the engine still links records while another thread may write
// the buffer.
template <ThreadsTag Threads>
class BufferedMemory : public AnonymousMemory {
public:
    static constexpr const char* policy = "log::Buffered";
    static constexpr std::size_t block_bytes = 64_KiB;

    Result<void> append(File& file, std::size_t from, std::size_t count) {
        const std::lock_guard lock(mutex_);
        if (from == 0) start(0);
        if (count > block_bytes) { // no need to copy it first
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
    std::string block_;       // appended but not written yet
    std::size_t written_ = 0; // its place in the file
    bool loaded_ = true;      // read from a file, and not reopened
};

} // namespace detail

// If the process dies, what was not written yet is lost, like a torn tail. The rest is a prefix of the commits.
// Provides: durable, syncs. Needs: nothing.
struct Buffered {
    using Options = log::Options;
    static constexpr Slot slot = Slot::log;
    static constexpr std::string_view name = "log::Buffered";
    static constexpr std::string_view format = "log/1";
    static constexpr Capabilities provides{Capability::durable, Capability::syncs};
    static constexpr Capabilities needs{};
    static constexpr bool survives_process = false;
    static Result<void> validate(const Options& options) { return options.validate("log::Buffered"); }

    template <ThreadsTag Threads>
    using Log = detail::SegmentLog<Threads, detail::BufferedMemory<Threads>>;
};

} // namespace kvilt::log
