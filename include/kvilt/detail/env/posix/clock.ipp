// Definitions for clock.hpp.
#pragma once

#include <kvilt/detail/env/os/scheduling.hpp>
#include <kvilt/detail/env/posix/calls.hpp>
#include <kvilt/detail/env/posix/clock.hpp>

#include <algorithm>

namespace kvilt::inline KVILT_ABI::detail {

KVILT_DECL void PosixClock::sleep_for(Duration duration) {
    const std::uint64_t end_us = to_us(monotonic_time()) + to_us(duration);
    // Loop, because a signal can end the pause early.
    for (std::uint64_t now_us = to_us(monotonic_time()); now_us < end_us; now_us = to_us(monotonic_time()))
        os::pause_ns(std::min<std::uint64_t>(end_us - now_us, 3'600'000'000) * 1000);
}

KVILT_DECL std::uint64_t PosixClock::boot_id() const {
#ifdef KVILT_MACOS
    char boot[64];
    std::size_t bytes = sizeof boot;
    return read_system_setting("kern.bootsessionuuid", boot, &bytes) == 0 ? checksum64({boot, bytes}, 0) : 0;
#else
    const std::string boot = read("/proc/sys/kernel/random/boot_id");
    if (boot.empty()) return 0;
    return checksum64(boot + read("/proc/self/timens_offsets"), 0); // a container may shift the monotonic clock
#endif
}

KVILT_DECL std::string PosixClock::read(const char* path) {
    char text[256];
    const int file = ::open(path, O_RDONLY | O_CLOEXEC);
    if (file < 0) return {};
    const ::ssize_t count = ::read(file, text, sizeof text);
    ::close(file);
    return std::string(text, count < 0 ? 0 : static_cast<std::size_t>(count));
}

} // namespace kvilt::inline KVILT_ABI::detail
