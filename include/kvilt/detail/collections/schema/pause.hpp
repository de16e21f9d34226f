// Waits for other clients of a shared store.
#pragma once

#include <kvilt/detail/core/namespaces.hpp>
#include <kvilt/detail/env/os/chrono.hpp>
#include <kvilt/detail/env/os/scheduling.hpp>

#include <algorithm>
#include <cstdint>

namespace kvilt::inline KVILT_ABI::detail::collections {

inline std::uint64_t monotonic_us() noexcept {
    const auto now = std::chrono::steady_clock::now().time_since_epoch();
    return static_cast<std::uint64_t>(std::chrono::duration_cast<std::chrono::microseconds>(now).count());
}

// Returns early if the thread handles a signal.
inline void pause_for_us(std::uint64_t us) noexcept { os::pause_ns(us * 1'000); }

// Exponential backoff with jitter, up to a quarter of a second, for a client that has lost `losses` races in a row.
inline void back_off(std::size_t losses) noexcept {
    const std::uint64_t jitter = monotonic_us() * 0x9e3779b97f4a7c15U >> 32;
    pause_for_us(jitter % (std::uint64_t{4'000} << std::min<std::size_t>(losses, 6)));
}

} // namespace kvilt::inline KVILT_ABI::detail::collections
