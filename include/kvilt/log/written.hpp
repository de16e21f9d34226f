// A write-ahead log that writes each commit to its file with a system call.
// See docs/policies/log.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/core/platform.hpp>
#include <kvilt/detail/log/anonymous_memory.hpp>
#include <kvilt/detail/log/segment_log.hpp>

namespace kvilt::inline KVILT_ABI::log {

namespace detail {

class WrittenMemory : public AnonymousMemory {
public:
    static constexpr const char* policy = "log::Written";

    Result<void> append(File& file, std::size_t from, std::size_t count) {
        return file.write_at(from, {data() + from, count});
    }
    Result<void> flush(File&) noexcept { return {}; }
    void reopen(std::size_t) noexcept {}
    void file_replaced(std::size_t) noexcept {}
    void will_sync(std::size_t, std::size_t) const noexcept {}
    void will_append(std::size_t, std::size_t) const noexcept {}
};

} // namespace detail

/// A write-ahead log (WAL) that writes each commit with one system call. It works on any file system.
///
/// A commit survives a process crash immediately, and survives a power loss once it has been synced. Unlike
/// log::Mapped, this policy reports a failed disk read as an error rather than a signal, but it keeps its segments in
/// anonymous memory in addition to the page cache. The file format is shared with log::Mapped and log::Buffered, so you
/// can switch between these policies when you reopen a store.
struct Written {
    /// The sync mode and segment sizes, shared by all file-backed logs.
    using Options = log::Options;
    /// This policy fills the log slot.
    static constexpr Slot slot = Slot::log;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "log::Written";
    /// The identifier of the on-disk format, which a store records at creation and checks on every open.
    static constexpr std::string_view format = "log/1";
    /// Data persists across restarts and process crashes, and can be synced to disk.
    static constexpr Capabilities provides{Capability::durable, Capability::syncs, ext::Trait::survives_process};
    /// By the time a commit returns, its data is in the kernel's page cache, so it survives a process crash.
    static constexpr bool survives_process = true;

    /// Checks the options.
    /// @retval Errc::invalid_option A segment size or `sync_interval` is out of range.
    static Result<void> validate(const Options& options) { return options.validate("log::Written"); }

    /// The log implementation. LogPolicy describes its operations.
    template <ext::ThreadsTag Threads>
    using Log = detail::SegmentLog<Threads, detail::WrittenMemory>;
};

KVILT_PRECOMPILED(detail::SegmentLog<threads::One, detail::WrittenMemory>);
KVILT_PRECOMPILED(detail::SegmentLog<threads::Many, detail::WrittenMemory>);
KVILT_PRECOMPILED(detail::SegmentFilePool<threads::One, detail::WrittenMemory>);
KVILT_PRECOMPILED(detail::SegmentFilePool<threads::Many, detail::WrittenMemory>);

} // namespace kvilt::inline KVILT_ABI::log

#include <kvilt/detail/core/restore_macros.def>
