// Definitions for posix_mapping.hpp.
#pragma once

#include <kvilt/detail/env/posix_mapping.hpp>

namespace kvilt::detail {

KVILT_DECL PosixMapping::~PosixMapping() {
    if (bytes_ != 0) ::munmap(data_, bytes_);
}

KVILT_DECL bool PosixMapping::is_resident(std::size_t first, std::size_t last, std::size_t page_bytes) const noexcept {
    detail::PageStatus status[64];
    const std::size_t pages = std::min((last - first + page_bytes - 1) / page_bytes, std::size(status));
    const auto all = [&](std::size_t offset, std::size_t count) {
        if (::mincore(data_ + offset, count * page_bytes, status) == -1) return false;
        for (std::size_t page = 0; page < count; ++page)
            if ((status[page] & 1) == 0) return false;
        return true;
    };
    return all(first, pages) && (pages < std::size(status) || all((last - 1) & ~(page_bytes - 1), 1));
}

} // namespace kvilt::detail
