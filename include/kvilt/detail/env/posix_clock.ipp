// Definitions for posix_clock.hpp.
#pragma once

#include <kvilt/detail/env/posix_clock.hpp>

namespace kvilt::detail {

KVILT_DECL void PosixClock::sleep_for(Duration duration) {
    const std::uint64_t end_us = to_us(monotonic_time()) + to_us(duration);
    // Loop, because a signal can end nanosleep() early.
    for (std::uint64_t now_us = to_us(monotonic_time()); now_us < end_us; now_us = to_us(monotonic_time())) {
        const std::uint64_t left_us = end_us - now_us;
        const timespec left{static_cast<time_t>(left_us / 1'000'000), static_cast<long>(left_us % 1'000'000 * 1000)};
        ::nanosleep(&left, nullptr);
    }
}

KVILT_DECL std::uint64_t PosixClock::boot_id() const {
    const std::string boot = read("/proc/sys/kernel/random/boot_id");
    if (boot.empty()) return 0;
    return checksum64(boot + read("/proc/self/timens_offsets"), 0); // a container may shift the monotonic clock
}

KVILT_DECL std::string PosixClock::read(const char* path) {
    char text[256];
    const int file = ::open(path, O_RDONLY | O_CLOEXEC);
    if (file < 0) return {};
    const ::ssize_t count = ::read(file, text, sizeof text);
    ::close(file);
    return std::string(text, count < 0 ? 0 : static_cast<std::size_t>(count));
}

} // namespace kvilt::detail
