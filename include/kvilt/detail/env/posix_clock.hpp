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
    std::chrono::microseconds monotonic_time() const override { return now(CLOCK_MONOTONIC); }
    WallTime wall_time() const override { return WallTime(now(CLOCK_REALTIME)); }

    void sleep_for(Duration duration) override {
        const std::uint64_t end_us = to_us(monotonic_time()) + to_us(duration);
        // A signal ends a sleep early.
        for (std::uint64_t now_us = to_us(monotonic_time()); now_us < end_us; now_us = to_us(monotonic_time())) {
            const std::uint64_t left_us = end_us - now_us;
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

    static std::chrono::microseconds now(clockid_t clock) noexcept {
        timespec time{};
        ::clock_gettime(clock, &time);
        return std::chrono::microseconds(std::int64_t{time.tv_sec} * 1'000'000 +
                                         static_cast<std::uint32_t>(time.tv_nsec) / 1000);
    }
};

} // namespace kvilt
