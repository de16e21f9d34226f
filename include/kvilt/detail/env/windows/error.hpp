// Converts Windows' error codes, and retries the calls that another program has only delayed.
#pragma once

#include <kvilt/detail/env/os/scheduling.hpp>
#include <kvilt/detail/env/os_error.hpp>

#include <algorithm>

namespace kvilt::inline KVILT_ABI::detail {

// The error has the nearest errno value, and the original code in its text. `operation` must be a string literal.
KVILT_DECL std::unexpected<Error> windows_failure(const char* operation, std::string path, win32::Dword code);

KVILT_DECL Errc windows_errc(win32::Dword code) noexcept;

// Reads GetLastError() before anything else can change it.
inline std::unexpected<Error> last_failure(const char* operation, const std::string& path) {
    const win32::Dword code = win32::GetLastError();
    return windows_failure(operation, path, code);
}

// Virus scanners, indexers and backup programs open new files for a moment, and make calls on them fail.
inline constexpr std::uint64_t in_use_wait_ms = 3000;
// "Access denied" is also the error for a file that someone else is deleting.
inline constexpr std::uint64_t denied_wait_ms = 50;

// A scanner maps a file briefly, but a subscriber to the change feed may do so for long.
inline constexpr std::uint64_t mapped_wait_ms = 250;

constexpr std::uint64_t wait_ms_after(win32::Dword code) noexcept {
    if (code == win32::error_sharing_violation || code == win32::error_lock_violation) return in_use_wait_ms;
    return code == win32::error_user_mapped_file ? mapped_wait_ms
           : code == win32::error_access_denied  ? denied_wait_ms
                                                 : 0;
}

// Calls attempt() until it returns true, or until its GetLastError() has lasted too long to be transient.
template <class Attempt>
bool retry_while_in_use(Attempt attempt) {
    std::uint64_t began_ns = 0;
    for (std::uint64_t pause_ms = 1; !attempt(); pause_ms = std::min<std::uint64_t>(pause_ms + 1, 20)) {
        const win32::Dword code = win32::GetLastError();
        if (began_ns == 0) began_ns = os::monotonic_ns();
        if (os::monotonic_ns() - began_ns >= wait_ms_after(code) * 1'000'000) return win32::SetLastError(code), false;
        os::pause_ns(pause_ms * 1'000'000);
    }
    return true;
}

} // namespace kvilt::inline KVILT_ABI::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/env/windows/error.ipp>
#endif
