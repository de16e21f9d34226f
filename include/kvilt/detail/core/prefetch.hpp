// Software prefetching.
#pragma once

#include <cstddef>
#include <cstdint>

namespace kvilt {

inline constexpr std::size_t cache_line_bytes = 64;

// Any address is safe, because a prefetch never faults and has no visible effect. GCC (at least version 12) treats a
// function that only prefetches as having no side effects, and drops calls to it that are not yet inlined. The empty
// asm statement counts as a side effect and generates no code.
[[gnu::always_inline]] inline void prefetch_line(std::uintptr_t address) noexcept {
    asm volatile("" : : "r"(address));
    __builtin_prefetch(reinterpret_cast<const void*>(address));
}
[[gnu::always_inline]] inline void prefetch_line(const void* at) noexcept {
    prefetch_line(reinterpret_cast<std::uintptr_t>(at));
}

// Prefetches `lines` consecutive cache lines, starting at `address`.
[[gnu::always_inline]] inline void prefetch_lines(std::uintptr_t address, std::size_t lines) noexcept {
    asm volatile("" : : "r"(address)); // once, so that the other addresses need no registers
    for (std::size_t line = 0; line < lines; ++line)
        __builtin_prefetch(reinterpret_cast<const void*>(address + cache_line_bytes * line));
}
[[gnu::always_inline]] inline void prefetch_lines(const void* at, std::size_t lines) noexcept {
    prefetch_lines(reinterpret_cast<std::uintptr_t>(at), lines);
}

} // namespace kvilt
