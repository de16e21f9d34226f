// A write-ahead log that buffers commits and writes them in 64 KiB blocks.
// See docs/policies/log.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/log/file_log.hpp>

namespace kvilt::inline KVILT_ABI::log {

namespace detail {

class BufferedWriter {
public:
    BufferedWriter(File& file, std::size_t offset) : file_(file), offset_(offset) {
        block_.reserve(2 * block_bytes); // so that no commit allocates
    }

    Result<void> append(Bytes bytes) {
        if (bytes.size() > block_bytes) { // a large frame bypasses the buffer
            KVILT_TRY(flush());
            return write(bytes);
        }
        block_.append(bytes);
        return block_.size() < block_bytes ? Result<void>{} : flush();
    }

    Result<void> flush() {
        if (block_.empty()) return {};
        KVILT_TRY(write(block_));
        block_.clear();
        return {};
    }

    Result<void> sync() const { return file_.sync(); }

private:
    static constexpr std::size_t block_bytes = 64_KiB;

    Result<void> write(Bytes bytes) {
        KVILT_TRY(file_.write_at(offset_, bytes));
        offset_ += bytes.size();
        return {};
    }

    File& file_;
    std::size_t offset_; // the file offset of block_
    std::string block_;  // frames that have been appended but not yet written
};

} // namespace detail

/// A write-ahead log (WAL) that collects commits in a buffer and makes one system call for every 64 KiB.
///
/// If the process crashes, the commits still in the buffer are lost, and the store recovers a prefix of the commits. A
/// commit survives both a crash and a power loss once it has been synced. The file format is shared with log::Mapped
/// and log::Written, so you can switch between these policies when you reopen a store.
struct Buffered : ext::FileLog {
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "log::Buffered";
    /// Data persists across restarts and can be synced to disk.
    static constexpr Capabilities provides{Capability::durable, Capability::syncs};

    /// Checks the options.
    /// @retval Errc::invalid_option A segment size or `sync_interval` is out of range.
    static Result<void> validate(const Options& options) { return options.validate("log::Buffered"); }

    /// Collects commits in a buffer of 64 KiB; see ext::LogPolicy.
    using Writer = detail::BufferedWriter;
};

} // namespace kvilt::inline KVILT_ABI::log

#include <kvilt/detail/core/restore_macros.def>
