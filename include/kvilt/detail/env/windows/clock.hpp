// The clocks of Windows.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/env/os/scheduling.hpp>
#include <kvilt/env/clock.hpp>

#include <algorithm>

namespace kvilt::inline KVILT_ABI::detail {

class WindowsClock final : public Clock {
public:
    std::chrono::microseconds monotonic_time() const override { return from_us(os::monotonic_ns() / 1000); }

    WallTime wall_time() const override {
        constexpr std::int64_t from_1601_to_1970_us = 11'644'473'600'000'000;
        win32::Integer ticks; // of 100 ns
        win32::GetSystemTimePreciseAsFileTime(ticks);
        return WallTime(from_us(to_us(std::chrono::microseconds(ticks.value / 10 - from_1601_to_1970_us))));
    }

    // Combines the time of the boot, without later changes of the clock, with the boot counter of Windows 10. Either
    // alone could repeat after a power loss: the clock may have been reset, and the counter may not have been saved.
    std::uint64_t boot_id() const override {
        constexpr int system_time_of_day_information = 3;
        struct {
            std::uint64_t boot_time, unused[3], boot_time_bias, sleep_time_bias;
        } times{};
        const auto query =
            win32::look_up<long(int, void*, win32::Dword, win32::Dword*)>(L"ntdll", "NtQuerySystemInformation");
        if (query == nullptr || query(system_time_of_day_information, &times, sizeof times, nullptr) != 0) return 0;
        constexpr std::uintptr_t counter_address = 0x7ffe'02c4; // KUSER_SHARED_DATA::BootId
        return mix(times.boot_time - times.boot_time_bias,
                   *reinterpret_cast<const volatile std::uint32_t*>(counter_address)); // NOLINT
    }

    void sleep_for(Duration duration) override {
        const std::uint64_t end_us = to_us(monotonic_time()) + to_us(duration);
        // Loop, because a timer may fire slightly early.
        for (std::uint64_t now_us = to_us(monotonic_time()); now_us < end_us; now_us = to_us(monotonic_time()))
            os::pause_ns(std::min<std::uint64_t>(end_us - now_us, 3'600'000'000) * 1000);
    }
};

} // namespace kvilt::inline KVILT_ABI::detail
