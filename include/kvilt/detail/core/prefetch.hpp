// Software prefetching.
#pragma once

#include <kvilt/detail/core/namespaces.hpp>
#include <kvilt/detail/env/os/compiler.hpp>

#include <cstddef>
#include <cstdint>

namespace kvilt::inline KVILT_ABI::detail {

inline constexpr std::size_t cache_line_bytes = 64;

// Prefetches `lines` consecutive cache lines, starting at `address`. Any address is safe, because a prefetch never
// faults and has no visible effect.
[[KVILT_ALWAYS_INLINE]] inline void prefetch_lines(std::uintptr_t address, std::size_t lines) noexcept {
    detail::prefetch(address, lines, cache_line_bytes);
}
[[KVILT_ALWAYS_INLINE]] inline void prefetch_lines(const void* at, std::size_t lines) noexcept {
    prefetch_lines(reinterpret_cast<std::uintptr_t>(at), lines);
}

[[KVILT_ALWAYS_INLINE]] inline void prefetch_line(std::uintptr_t address) noexcept { prefetch_lines(address, 1); }
[[KVILT_ALWAYS_INLINE]] inline void prefetch_line(const void* at) noexcept { prefetch_lines(at, 1); }

} // namespace kvilt::inline KVILT_ABI::detail
