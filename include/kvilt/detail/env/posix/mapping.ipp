// Definitions for mapping.hpp.
#pragma once

#include <kvilt/detail/env/posix/mapping.hpp>

namespace kvilt::inline KVILT_ABI::detail {

KVILT_DECL PosixMapping::~PosixMapping() {
    if (bytes_ != 0 && owner_ == nullptr) ::munmap(data_, bytes_);
}

KVILT_DECL std::size_t PosixMapping::copy_resident(std::uint64_t offset, char* to, std::size_t count) const noexcept {
    if (offset >= bytes_ || has_system_call_filter()) return 0; // see read_ahead()
    const auto page_bytes = static_cast<std::size_t>(::sysconf(_SC_PAGESIZE));
    const std::size_t end = offset + std::min<std::size_t>(count, bytes_ - offset);
    std::size_t at = offset;
    while (at < end) {
        const std::size_t first = at & ~(page_bytes - 1);
        const std::size_t last = std::min(end, first + 64 * page_bytes); // few enough for is_resident() to be exact
        if (!is_resident(first, last, page_bytes)) break;
        at = last;
    }
    return view().copy(to, at - offset, offset);
}

KVILT_DECL bool PosixMapping::load([[maybe_unused]] std::size_t offset,
                                   [[maybe_unused]] std::size_t count) const noexcept {
#if defined(KVILT_LINUX) && defined(MADV_POPULATE_READ)
    const std::size_t before = offset % static_cast<std::size_t>(::sysconf(_SC_PAGESIZE));
    return ::madvise(data_ + offset - before, before + count, MADV_POPULATE_READ) == 0 || errno != EFAULT;
#else
    return true;
#endif
}

// systemd's @system-service set lacks mincore(), and a filtered call kills the process. A filter can be installed at
// any time and cannot be inspected, so under any filter, the thread's I/O counter tells whether pages were missing.
KVILT_DECL bool PosixMapping::read_ahead(std::size_t first, std::size_t last, std::size_t page_bytes) const noexcept {
    const bool filtered = has_system_call_filter();
    if (!filtered && is_resident(first, last, page_bytes)) return false;
    const long blocks_before = filtered ? blocks_read_by_thread() : 0;
    // Linux cuts a read request down to the device's read-ahead window, which is 128 KiB by default.
    const std::size_t window = std::max<std::size_t>(128 << 10, page_bytes);
    for (std::size_t at = first; at < last; at += window)
        ::madvise(data_ + at, std::min(window, last - at), flag_of(Advice::will_need));
    return !filtered || blocks_read_by_thread() != blocks_before;
}

KVILT_DECL bool PosixMapping::is_resident(std::size_t first, std::size_t last, std::size_t page_bytes) const noexcept {
    constexpr std::size_t pages_max = 64;
    detail::PageStatus status[16 * pages_max]; // an emulator of 64 KiB pages may answer for each 4 KiB
    const std::size_t pages = std::min((last - first + page_bytes - 1) / page_bytes, pages_max);
    const auto all = [&](std::size_t offset, std::size_t count) {
        if (::mincore(data_ + offset, count * page_bytes, status) == -1) return false;
        for (std::size_t page = 0; page < count; ++page)
            if ((status[page] & 1) == 0) return false;
        return true;
    };
    return all(first, pages) && (pages < pages_max || all((last - 1) & ~(page_bytes - 1), 1));
}

} // namespace kvilt::inline KVILT_ABI::detail
