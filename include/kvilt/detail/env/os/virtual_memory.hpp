// Zeroed memory that comes straight from the kernel.
#pragma once

#include <kvilt/detail/env/os/target.hpp>
#include <kvilt/version.hpp>

#include <cstddef>

#ifdef KVILT_WINDOWS
#include <kvilt/detail/env/os/win32.hpp>
#else
#include <sys/mman.h>
#endif

namespace kvilt::inline KVILT_ABI::detail::os {

// Whether Mapping::flush() has nothing to do.
#ifdef KVILT_LINUX
inline constexpr bool sync_covers_mappings = true;
#else
inline constexpr bool sync_covers_mappings = false;
#endif

// reserve_pages() returns address space, of which commit_pages() must be told each part before it is used.
// allocate_pages() does both. They return null or false if memory is short. discard_pages() lets the system reclaim
// whole pages, whose contents are unspecified afterwards.

#ifdef KVILT_WINDOWS

// Whether free_pages() accepts a part of an allocation.
inline constexpr bool frees_parts = false;

inline void* reserve_pages(std::size_t bytes) noexcept {
    return win32::VirtualAlloc(nullptr, bytes, win32::mem_reserve, win32::page_readwrite);
}
inline bool commit_pages(void* at, std::size_t bytes) noexcept {
    return win32::VirtualAlloc(at, bytes, win32::mem_commit, win32::page_readwrite) != nullptr;
}
inline void* allocate_pages(std::size_t bytes) noexcept {
    return win32::VirtualAlloc(nullptr, bytes, win32::mem_reserve | win32::mem_commit, win32::page_readwrite);
}
inline void free_pages(void* at, std::size_t) noexcept { win32::VirtualFree(at, 0, win32::mem_release); }
inline void discard_pages(void* at, std::size_t bytes) noexcept {
    win32::VirtualAlloc(at, bytes, win32::mem_reset, win32::page_readwrite);
}

#else

inline constexpr bool frees_parts = true;

inline void* map_anonymous(std::size_t bytes) noexcept {
    void* const at = ::mmap(nullptr, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANON | MAP_NORESERVE, -1, 0);
    return at == MAP_FAILED ? nullptr : at;
}

// Avoids huge pages, because little of the space may be used.
inline void* reserve_pages(std::size_t bytes) noexcept {
    void* const at = map_anonymous(bytes);
#ifdef KVILT_LINUX
    if (at != nullptr) ::madvise(at, bytes, MADV_NOHUGEPAGE);
#endif
    return at;
}
inline bool commit_pages(void*, std::size_t) noexcept { return true; }

// Requests huge pages from 2 MiB on. Pointer-heavy structures run 1.3 to 1.6 times faster on them.
inline void* allocate_pages(std::size_t bytes) noexcept {
    void* const at = map_anonymous(bytes);
#ifdef KVILT_LINUX
    if (at != nullptr && bytes >= (std::size_t{2} << 20)) ::madvise(at, bytes, MADV_HUGEPAGE);
#endif
    return at;
}
inline void free_pages(void* at, std::size_t bytes) noexcept { ::munmap(at, bytes); }

inline void discard_pages(void* at, std::size_t bytes) noexcept {
#ifdef KVILT_LINUX
    ::madvise(at, bytes, MADV_DONTNEED);
#else
    ::madvise(at, bytes, MADV_FREE); // MADV_DONTNEED would only make the pages the first to be swapped out
#endif
}

#endif

} // namespace kvilt::inline KVILT_ABI::detail::os
