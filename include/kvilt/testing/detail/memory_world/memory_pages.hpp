// The pages of MemoryWorld files. Pages are immutable, so a world and its crashed copies can share them.
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/detail/core/platform.hpp>

#include <array>
#include <cstring>
#include <memory>
#include <vector>

/// @cond
namespace kvilt::inline KVILT_ABI::detail::memory {

inline constexpr std::size_t sector_bytes = 512; // the unit that a disk writes atomically
inline constexpr std::size_t page_bytes = 4096;  // the unit that a kernel marks as clean or dirty
inline constexpr std::size_t page_sectors = page_bytes / sector_bytes;

constexpr std::size_t pages_for(std::uint64_t bytes) noexcept {
    return static_cast<std::size_t>((bytes + page_bytes - 1) / page_bytes);
}

using Page = std::array<char, page_bytes>;
using PageTable = std::vector<std::shared_ptr<const Page>>; // null: zeros

inline constexpr Page zero_page{};

inline const Page& page_at(const PageTable& table, std::size_t page) noexcept {
    return page < table.size() && table[page] ? *table[page] : zero_page;
}

inline void set_page(PageTable& table, std::size_t page, const Page& content) {
    if (page >= table.size()) table.resize(page + 1);
    if (content == zero_page)
        table[page] = nullptr;
    else
        table[page] = std::make_shared<const Page>(content);
}

// These functions read memory the way a disk controller does, while other threads may be writing to it through a
// mapping. That is not a data race in the program under test, so it is hidden from ThreadSanitizer.
#ifdef KVILT_THREAD_SANITIZER
[[KVILT_NO_THREAD_SANITIZER, KVILT_NOINLINE]] inline void device_copy(char* to, const char* from,
                                                                      std::size_t count) noexcept {
    const volatile char* source = from;
    volatile char* target = to;
    for (std::size_t at = 0; at < count; ++at) target[at] = source[at];
}
[[KVILT_NO_THREAD_SANITIZER, KVILT_NOINLINE]] inline bool device_equal(const char* left, const char* right,
                                                                       std::size_t count) noexcept {
    const volatile char* one = left;
    const volatile char* other = right;
    for (std::size_t at = 0; at < count; ++at)
        if (one[at] != other[at]) return false;
    return true;
}
#else
// The pointers may be null if `count` is 0, which memcpy() and memcmp() do not allow.
inline void device_copy(char* to, const char* from, std::size_t count) noexcept {
    if (count != 0) std::memcpy(to, from, count);
}
inline bool device_equal(const char* left, const char* right, std::size_t count) noexcept {
    return count == 0 || std::memcmp(left, right, count) == 0;
}
#endif

} // namespace kvilt::inline KVILT_ABI::detail::memory
/// @endcond
