// A write-ahead log that writes each commit to its file with a system call.
// See docs/policies/log.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/core/platform.hpp>
#include <kvilt/log/file_log.hpp>

namespace kvilt::inline KVILT_ABI::log {

/// A write-ahead log (WAL) that writes each commit with one system call. It works on any file system.
///
/// A commit survives a process crash immediately, and survives a power loss once it has been synced. Unlike
/// log::Mapped, this policy is safe from later damage to its files, because it keeps its segments in
/// anonymous memory, in addition to the page cache. The file format is shared with log::Mapped and log::Buffered, so
/// you can switch between these policies when you reopen a store.
struct Written : ext::FileLog {
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "log::Written";
    /// Data persists across restarts and process crashes, and can be synced to disk.
    static constexpr Capabilities provides{Capability::durable, Capability::syncs, ext::Trait::survives_process};

    /// Checks the options.
    /// @retval Errc::invalid_option A segment size or `sync_interval` is out of range.
    static Result<void> validate(const Options& options) { return options.validate("log::Written"); }

    /// Makes one write call for each commit; see ext::LogPolicy.
    using Writer = detail::ImmediateWriter;
};

KVILT_PRECOMPILED(detail::SegmentLog<threads::One, Written>);
KVILT_PRECOMPILED(detail::SegmentLog<threads::Many, Written>);
KVILT_PRECOMPILED(detail::SegmentFilePool<threads::One, Written>);
KVILT_PRECOMPILED(detail::SegmentFilePool<threads::Many, Written>);

} // namespace kvilt::inline KVILT_ABI::log

#include <kvilt/detail/core/restore_macros.def>
