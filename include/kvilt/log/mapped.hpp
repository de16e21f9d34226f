// A write-ahead log whose segments are memory-mapped files.
// See docs/policies/log.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/core/platform.hpp>
#include <kvilt/log/file_log.hpp>

namespace kvilt::inline KVILT_ABI::log {

/// A write-ahead log (WAL) whose segments are memory-mapped files, so that a commit needs no system call.
///
/// A commit survives a process crash immediately, and survives a power loss once it has been synced. The file format is
/// shared with log::Written and log::Buffered, so you can switch between these policies when you reopen a store.
///
/// Commits go through the mapping only where a full disk cannot make them fail (see File::overwrites_in_place()), as on
/// ext4, tmpfs and NTFS. On Btrfs, XFS, ZFS, APFS and unknown file systems, each commit makes a write call, like
/// log::Written.
///
/// Unlike log::Written, this policy trusts the disk. Reads use records in place, so damage to a page that the kernel
/// has evicted can yield wrong bytes. If the disk fails to read such a page, the process receives `SIGBUS` (on Windows,
/// `EXCEPTION_IN_PAGE_ERROR`) instead of an error.
struct Mapped : ext::FileLog {
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "log::Mapped";
    /// Data persists across restarts and process crashes, and can be synced to disk.
    static constexpr Capabilities provides{Capability::durable, Capability::syncs, ext::Trait::survives_process};
    /// Commits go through a mapping where the file system allows it.
    static constexpr bool maps_files = true;

    /// Checks the options.
    /// @retval Errc::invalid_option A segment size or `sync_interval` is out of range.
    static Result<void> validate(const Options& options) { return options.validate("log::Mapped"); }

    /// Makes one write call for each commit that cannot go through the mapping; see ext::LogPolicy.
    using Writer = detail::ImmediateWriter;
};

KVILT_PRECOMPILED(detail::SegmentLog<threads::One, Mapped>);
KVILT_PRECOMPILED(detail::SegmentLog<threads::Many, Mapped>);
KVILT_PRECOMPILED(detail::SegmentFilePool<threads::One, Mapped>);
KVILT_PRECOMPILED(detail::SegmentFilePool<threads::Many, Mapped>);

} // namespace kvilt::inline KVILT_ABI::log

#include <kvilt/detail/core/restore_macros.def>
