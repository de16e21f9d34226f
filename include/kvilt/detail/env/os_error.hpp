// Converts an errno value to an Error with a code, the path and a suggested fix.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>

#include <cerrno>

namespace kvilt::inline KVILT_ABI::detail {

constexpr Errc errc_of(int os_code) noexcept {
    if (os::is_disk_full(os_code)) return Errc::full;
    return os_code == ENOENT ? Errc::not_found : os_code == EEXIST ? Errc::exists : Errc::io;
}

// `operation` must be a string literal. A `suggestion` replaces the usual one for `os_code`.
KVILT_DECL std::unexpected<Error> os_failure(const char* operation, std::string path, int os_code,
                                             const char* suggestion = nullptr);

KVILT_DECL std::unexpected<Error> removed_while_open(const char* operation, const std::string& path);

} // namespace kvilt::inline KVILT_ABI::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/env/os_error.ipp>
#endif
