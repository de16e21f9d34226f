// Prefetching: starts to load memory into the processor's caches long before it is read.
#pragma once

#include <cstddef>
#include <cstdint>

namespace kvilt {

inline constexpr std::size_t cache_line_bytes = 64;

// Any address is safe: a prefetch reads nothing that the program sees, and does nothing where no memory is mapped.
// GCC (12 at least) takes a function that only prefetches for one without effect, and drops those calls that it has not
// inlined yet. The empty asm statement counts as an effect and compiles to no instruction.
[[gnu::always_inline]] inline void prefetch_line(std::uintptr_t address) noexcept {
    asm volatile("" : : "r"(address));
    __builtin_prefetch(reinterpret_cast<const void*>(address));
}
[[gnu::always_inline]] inline void prefetch_line(const void* at) noexcept {
    prefetch_line(reinterpret_cast<std::uintptr_t>(at));
}

// Prefetches `lines` cache lines from there on.
[[gnu::always_inline]] inline void prefetch_lines(std::uintptr_t address, std::size_t lines) noexcept {
    for (std::size_t line = 0; line < lines; ++line) prefetch_line(address + cache_line_bytes * line);
}
[[gnu::always_inline]] inline void prefetch_lines(const void* at, std::size_t lines) noexcept {
    prefetch_lines(reinterpret_cast<std::uintptr_t>(at), lines);
}

} // namespace kvilt
