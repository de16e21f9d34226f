// The clocks of the operating system.
#pragma once

#include <kvilt/detail/core/checksum.hpp>
#include <kvilt/env/clock.hpp>

#include <ctime>
#include <fcntl.h>
#include <string>
#include <unistd.h>

namespace kvilt {

class PosixClock final : public Clock {
public:
    std::uint64_t monotonic_us() const override { return now_us(CLOCK_MONOTONIC); }
    std::uint64_t wall_us() const override { return now_us(CLOCK_REALTIME); }

    void sleep_us(std::uint64_t duration_us) override {
        const std::uint64_t end_us = monotonic_us() + duration_us;
        // A signal ends a sleep early.
        for (std::uint64_t now = monotonic_us(); now < end_us; now = monotonic_us()) {
            const std::uint64_t left_us = end_us - now;
            const timespec left{static_cast<time_t>(left_us / 1'000'000),
                                static_cast<long>(left_us % 1'000'000 * 1000)};
            ::nanosleep(&left, nullptr);
        }
    }

    std::uint64_t boot_id() const override {
        const std::string boot = read("/proc/sys/kernel/random/boot_id");
        if (boot.empty()) return 0;
        return checksum64(boot + read("/proc/self/timens_offsets"), 0); // a container may shift the monotonic clock
    }

private:
    // The first bytes of a small file, or nothing.
    static std::string read(const char* path) {
        char text[256];
        const int file = ::open(path, O_RDONLY | O_CLOEXEC);
        if (file < 0) return {};
        const ::ssize_t count = ::read(file, text, sizeof text);
        ::close(file);
        return std::string(text, count < 0 ? 0 : static_cast<std::size_t>(count));
    }

    static std::uint64_t now_us(clockid_t clock) noexcept {
        timespec now{};
        ::clock_gettime(clock, &now);
        return static_cast<std::uint64_t>(now.tv_sec) * 1'000'000 + static_cast<std::uint64_t>(now.tv_nsec) / 1000;
    }
};

} // namespace kvilt
