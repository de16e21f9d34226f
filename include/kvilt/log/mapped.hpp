// A write-ahead log whose segments are memory-mapped files.
// See docs/policies/log.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/core/platform.hpp>
#include <kvilt/detail/log/anonymous_memory.hpp>
#include <kvilt/detail/log/segment_log.hpp>

namespace kvilt::inline KVILT_ABI::log {

namespace detail {

// A store into a shared mapping raises SIGBUS if it needs disk space and there is none. A file on which that can happen
// is therefore mapped privately, and written with system calls.
class MappedMemory {
public:
    static constexpr const char* policy = "log::Mapped";
    bool appends() const noexcept { return appends_; }

    Result<void> create(File& file, std::size_t bytes) { return load(file, bytes, false); }
    Result<void> load(File& file, std::size_t, bool read_only) {
        appends_ = !read_only && !file.overwrites_in_place();
        return map(file, read_only || appends_ ? MapMode::copy : MapMode::write);
    }
    char* data() const noexcept { return data_; }

    Result<void> append(File& file, std::size_t from, std::size_t count) {
        return appends_ ? file.write_at(from, {data_ + from, count}) : Result<void>();
    }
    Result<void> flush(File&) noexcept { return {}; }
    Result<void> flush_view(std::size_t begin, std::size_t end) const { return mapping_->flush(begin, end - begin); }
    void reopen(std::size_t) noexcept {}
    void file_replaced(std::size_t) noexcept {}
    bool release_descriptor(File& file) const noexcept { return !appends_ && file.release_descriptor(*mapping_); }

    // Switches the rest of the segment to small pages, so that syncing a small commit writes back little data.
    //
    // A mapping gets large folios only through readahead, so this function turns readahead off. It then unmaps and
    // evicts the existing pages. That can also evict records before `end`, so the kernel is asked to read those back in
    // the background.
    void use_small_pages(File& file, std::size_t end) const noexcept {
        const std::size_t begin = folio_begin(end);
        mapping_->advise(Mapping::Advice::random, begin, mapping_->bytes() - begin);
        mapping_->advise(Mapping::Advice::dont_need, begin, mapping_->bytes() - begin);
        file.drop_cache(begin);
        mapping_->advise(Mapping::Advice::will_need, begin, end - begin);
    }

    // Unmaps the range to be synced, and the prepared pages after it, in a single call.
    //
    // If the pages stayed mapped, the kernel would write-protect each one before writing it back, interrupting every
    // thread once per page. In a virtual machine, that took a quarter of the time of an overwrite workload with
    // threads::Many.
    void will_sync(std::size_t begin, std::size_t end) const noexcept {
        if (end - begin >= rests_bytes_min)
            mapping_->advise(Mapping::Advice::dont_need, begin, mapping_->bytes() - begin);
    }

    // Faults the pages in ahead of the writer. In a virtual machine, each page fault would cost the writer about two
    // microseconds.
    void will_append(std::size_t begin, std::size_t end) const noexcept {
        mapping_->advise(Mapping::Advice::will_write, begin, end - begin);
    }

    Result<StoredBytes> stored(File& file, std::size_t end) const {
        if (appends_) return AnonymousMemory::stored(file, end);
        return StoredBytes{.copy = {}, .bytes = {data(), end}};
    }

private:
    static constexpr std::size_t rests_bytes_min = 64 << 10;

    Result<void> map(File& file, MapMode mode) {
        KVILT_TRY_ASSIGN(mapping, file.map(mode));
        mapping_ = std::move(mapping);
        data_ = mapping_->data();
        return {};
    }

    std::unique_ptr<Mapping> mapping_;
    char* data_ = nullptr;
    bool appends_ = false;
};

} // namespace detail

/// A write-ahead log (WAL) whose segments are memory-mapped files, so that a commit needs no system call.
///
/// A commit survives a process crash immediately, and survives a power loss once it has been synced. The file format is
/// shared with log::Written and log::Buffered, so you can switch between these policies when you reopen a store.
///
/// Commits go through the mapping only where a full disk cannot make them fail (see File::overwrites_in_place()), as on
/// ext4, tmpfs and NTFS. On Btrfs, XFS, ZFS, APFS and unknown file systems, each commit makes a write call, like
/// log::Written.
///
/// If the disk fails to read a mapped page, the process receives `SIGBUS` (on Windows, `EXCEPTION_IN_PAGE_ERROR`)
/// instead of an error. Use log::Written if that is a concern.
struct Mapped {
    /// The sync mode and segment sizes, shared by all file-backed logs.
    using Options = log::Options;
    /// This policy fills the log slot.
    static constexpr Slot slot = Slot::log;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "log::Mapped";
    /// The identifier of the on-disk format, which a store records at creation and checks on every open.
    static constexpr std::string_view format = "log/1";
    /// Data persists across restarts and process crashes, and can be synced to disk.
    static constexpr Capabilities provides{Capability::durable, Capability::syncs, ext::Trait::survives_process};
    /// By the time a commit returns, its data is in the kernel's page cache, so it survives a process crash.
    static constexpr bool survives_process = true;

    /// Checks the options.
    /// @retval Errc::invalid_option A segment size or `sync_interval` is out of range.
    static Result<void> validate(const Options& options) { return options.validate("log::Mapped"); }

    /// The log implementation. LogPolicy describes its operations.
    template <ext::ThreadsTag Threads>
    using Log = detail::SegmentLog<Threads, detail::MappedMemory>;
};

KVILT_PRECOMPILED(detail::SegmentLog<threads::One, detail::MappedMemory>);
KVILT_PRECOMPILED(detail::SegmentLog<threads::Many, detail::MappedMemory>);
KVILT_PRECOMPILED(detail::SegmentFilePool<threads::One, detail::MappedMemory>);
KVILT_PRECOMPILED(detail::SegmentFilePool<threads::Many, detail::MappedMemory>);

} // namespace kvilt::inline KVILT_ABI::log

#include <kvilt/detail/core/restore_macros.def>
