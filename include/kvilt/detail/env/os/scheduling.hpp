// Yields and sleeps. std::this_thread would need <thread> or <chrono>, which slow down every user's build.
#pragma once

#include <kvilt/detail/env/os/target.hpp>
#include <kvilt/version.hpp>

#include <cstdint>

#ifdef KVILT_WINDOWS
#include <kvilt/detail/env/os/win32.hpp>
#else
#include <ctime>
#include <sched.h>
#endif

namespace kvilt::inline KVILT_ABI::detail::os {

#ifdef KVILT_WINDOWS

inline void yield() noexcept { win32::SwitchToThread(); }

inline std::uint64_t monotonic_ns() noexcept {
    win32::Integer count;
    win32::Integer per_second;
    win32::QueryPerformanceCounter(count);
    win32::QueryPerformanceFrequency(per_second);
    return static_cast<std::uint64_t>(count.value / per_second.value * 1'000'000'000 +
                                      count.value % per_second.value * 1'000'000'000 / per_second.value);
}

// Sleep() rounds up to a timer tick of 15.6 ms. A high-resolution timer, which needs Windows 10 version 1803, rounds up
// to about half a millisecond. Shorter pauses yield instead.
inline void pause_ns(std::uint64_t ns) noexcept {
    if (ns < 200'000) {
        for (const std::uint64_t end = monotonic_ns() + ns; monotonic_ns() < end;) yield();
        return;
    }
    const win32::Handle timer = win32::CreateWaitableTimerExW(
        nullptr, nullptr, win32::create_waitable_timer_high_resolution, win32::timer_all_access);
    win32::Integer due{-static_cast<std::int64_t>(ns / 100)};
    if (timer != nullptr && win32::SetWaitableTimer(timer, due, 0, nullptr, nullptr, 0) != 0)
        win32::WaitForSingleObject(timer, win32::infinite);
    else
        win32::Sleep(static_cast<win32::Dword>(ns / 1'000'000 + 1));
    if (timer != nullptr) win32::CloseHandle(timer);
}

#else

inline void yield() noexcept { ::sched_yield(); }

// Returns early if the thread handles a signal.
inline void pause_ns(std::uint64_t ns) noexcept {
    const timespec time{static_cast<time_t>(ns / 1'000'000'000), static_cast<long>(ns % 1'000'000'000)};
    ::nanosleep(&time, nullptr);
}

#endif

} // namespace kvilt::inline KVILT_ABI::detail::os
