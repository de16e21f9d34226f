// The events that take a process's threads away from it: a fork, and on Windows the last stage of exiting.
#pragma once

#include <kvilt/detail/env/os/target.hpp>
#include <kvilt/version.hpp>

#ifdef KVILT_WINDOWS
#include <kvilt/detail/env/os/win32.hpp>
#else
#include <pthread.h>
#endif

namespace kvilt::inline KVILT_ABI::detail::os {

using ForkHandler = void (*)();

#ifdef KVILT_WINDOWS

inline bool at_fork(ForkHandler, ForkHandler, ForkHandler) noexcept { return true; }

// Windows kills all other threads before it runs the static destructors of a DLL, so waiting for one would hang.
inline bool has_lost_threads() noexcept {
    static const auto is_exiting = win32::look_up<unsigned char()>(L"ntdll", "RtlDllShutdownInProgress");
    return is_exiting != nullptr && is_exiting() != 0;
}

#else

// Any handler may be null. Returns false if memory is short.
inline bool at_fork(ForkHandler before, ForkHandler in_parent, ForkHandler in_child) noexcept {
    return ::pthread_atfork(before, in_parent, in_child) == 0;
}

constexpr bool has_lost_threads() noexcept { return false; }

#endif

} // namespace kvilt::inline KVILT_ABI::detail::os
