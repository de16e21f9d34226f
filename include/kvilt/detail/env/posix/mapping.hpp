// A memory-mapped file.
#pragma once

#include <kvilt/detail/env/os_error.hpp>
#include <kvilt/detail/env/posix/calls.hpp>
#include <kvilt/env/file_system.hpp>

#include <algorithm>
#include <sys/mman.h>
#include <unistd.h>

namespace kvilt::inline KVILT_ABI::detail {

// PosixThread-safe. An empty file has a mapping of zero bytes with a null address.
class PosixMapping final : public Mapping {
public:
    // Takes ownership of an address returned by ::mmap.
    PosixMapping(char* data, std::size_t bytes, MapMode mode) noexcept : data_(data), bytes_(bytes), mode_(mode) {}
    // Shares the pages of `owner`.
    explicit PosixMapping(std::shared_ptr<const PosixMapping> owner) noexcept
        : data_(owner->data_), bytes_(owner->bytes_), mode_(owner->mode_), owner_(std::move(owner)) {}
    KVILT_DECL ~PosixMapping() override;

    // Faults in a range of the mapping. Returns false if reading it would raise SIGBUS, which only Linux 5.14 and later
    // can tell.
    KVILT_DECL bool load(std::size_t offset, std::size_t count) const noexcept;

    // Implements File::read_cached_at().
    KVILT_DECL std::size_t copy_resident(std::uint64_t offset, char* to, std::size_t count) const noexcept;

    char* data() const noexcept override { return data_; }
    std::size_t bytes() const noexcept override { return bytes_; }

    bool advise(Advice advice, std::size_t offset, std::size_t count) const noexcept override {
        if (offset >= bytes_ || (advice == Advice::dont_need && mode_ == MapMode::copy))
            return false; // dropping private pages would lose data
        static const auto page_bytes = static_cast<std::size_t>(::sysconf(_SC_PAGESIZE));
        const std::size_t end = offset + std::min(count, bytes_ - offset);
        // Drop only pages that lie entirely within the range.
        const std::size_t first =
            advice == Advice::dont_need ? round_up(offset, page_bytes) : offset & ~(page_bytes - 1);
        const std::size_t last = advice == Advice::dont_need ? end & ~(page_bytes - 1) : end;
        if (first >= last) return false;
        if (advice == Advice::will_need) return read_ahead(first, last, page_bytes);
        ::madvise(data_ + first, last - first, flag_of(advice));
        return true;
    }

#ifdef KVILT_MACOS
    Result<void> flush(std::size_t offset, std::size_t count) const override {
        if (mode_ != MapMode::write || offset >= bytes_) return {};
        const std::size_t before = offset % static_cast<std::size_t>(::sysconf(_SC_PAGESIZE));
        if (::msync(data_ + offset - before, before + std::min(count, bytes_ - offset), MS_SYNC) == 0) return {};
        return os_failure("sync", "a mapped file", errno);
    }
#endif

private:
    // Starts reading the range, and returns false if it was in memory already.
    KVILT_DECL bool read_ahead(std::size_t first, std::size_t last, std::size_t page_bytes) const noexcept;

    // Whether the range appears to be in memory, judging by its first pages and, for a long range, its last page.
    // `first` must be page-aligned. The check costs a tenth as much as an unnecessary read-ahead.
    KVILT_DECL bool is_resident(std::size_t first, std::size_t last, std::size_t page_bytes) const noexcept;

    static int flag_of(Advice advice) noexcept {
        switch (advice) {
        case Advice::will_write:
#if defined(KVILT_LINUX) && defined(MADV_POPULATE_WRITE)
            // Takes the write faults for all pages in one call. MAP_POPULATE is no substitute, because it takes only
            // read faults. Each page would fault again on its first write, and the total would be several times slower
            // than giving no advice at all.
            return MADV_POPULATE_WRITE;
#else
            return MADV_WILLNEED;
#endif
        case Advice::will_need:
            return MADV_WILLNEED;
        case Advice::random:
            return MADV_RANDOM;
        case Advice::sequential:
            return MADV_SEQUENTIAL;
        case Advice::dont_need:
            return MADV_DONTNEED;
        }
        return MADV_NORMAL;
    }

    char* data_;
    std::size_t bytes_;
    MapMode mode_;
    std::shared_ptr<const PosixMapping> owner_{};
};

} // namespace kvilt::inline KVILT_ABI::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/env/posix/mapping.ipp>
#endif
