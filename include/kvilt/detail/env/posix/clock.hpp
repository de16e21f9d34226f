// The operating system's clocks.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/env/clock.hpp>

#include <ctime>
#include <fcntl.h>
#include <string>
#include <unistd.h>

namespace kvilt::inline KVILT_ABI::detail {

class PosixClock final : public Clock {
public:
    std::chrono::microseconds monotonic_time() const override { return now(CLOCK_MONOTONIC); }
    // to_us() clamps times before 1970 to 0. Doing that here lets the compiler remove the equivalent checks in WallTime
    // and in the caller.
    WallTime wall_time() const override { return WallTime(from_us(to_us(now(CLOCK_REALTIME)))); }

    KVILT_DECL void sleep_for(Duration duration) override;

    KVILT_DECL std::uint64_t boot_id() const override;

private:
    // Returns the first bytes of a small file, or an empty string on error.
    KVILT_DECL static std::string read(const char* path);

    static std::chrono::microseconds now(clockid_t clock) noexcept {
        timespec time{};
        ::clock_gettime(clock, &time);
        return std::chrono::microseconds(std::int64_t{time.tv_sec} * 1'000'000 +
                                         static_cast<std::uint32_t>(time.tv_nsec) / 1000);
    }
};

} // namespace kvilt::inline KVILT_ABI::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/env/posix/clock.ipp>
#endif
