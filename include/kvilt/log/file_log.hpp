// The base class of every log policy that uses files. Include this header to write your own.
// See docs/policies/log.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/log/segment_log.hpp>

namespace kvilt::inline KVILT_ABI::ext {

/// The base class of a write-ahead log (WAL) policy. LogPolicy lists the members that the derived class adds.
///
/// All such policies share one file format, so you can switch between them when you reopen a store.
struct FileLog {
    /// The sync mode and segment sizes, shared by all file-backed logs.
    using Options = log::Options;
    /// This policy fills the log slot.
    static constexpr Slot slot = Slot::log;
    /// The identifier of the on-disk format, which a store records at creation and checks on every open.
    static constexpr std::string_view format = "log/1";
    /// Whether segments are memory-mapped files, as in log::Mapped. A policy may redefine this as true. Its `Writer` is
    /// then used only for files on which File::overwrites_in_place() is false.
    static constexpr bool maps_files = false;

    /// Checks the options. A policy may redefine this function to add limits of its own.
    /// @retval Errc::invalid_option A segment size or `sync_interval` is out of range.
    static Result<void> validate(const Options& options) { return options.validate("log"); }

    /// @cond
    struct Implementation {
        using Options = log::Options;
        static constexpr std::string_view format = FileLog::format;
        static constexpr bool keeps_history = false;
        template <class Policy, class Threads>
        using Log = log::detail::SegmentLog<Threads, Policy>;
    };
    /// @endcond
};

} // namespace kvilt::inline KVILT_ABI::ext

#include <kvilt/detail/core/restore_macros.def>
