// Converts an errno value to an Error with a code, the path and a suggested fix.
#pragma once

#include <kvilt/core/result.hpp>

#include <cerrno>

namespace kvilt::detail {

constexpr Errc errc_of(int os_code) noexcept {
    switch (os_code) {
    case ENOSPC:
    case EDQUOT:
        return Errc::full;
    case ENOENT:
        return Errc::not_found;
    case EEXIST:
        return Errc::exists;
    default:
        return Errc::io;
    }
}

// `operation` must be a string literal.
KVILT_DECL std::unexpected<Error> os_failure(const char* operation, std::string path, int os_code);

KVILT_DECL std::unexpected<Error> removed_while_open(const char* operation, const std::string& path);

} // namespace kvilt::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/env/os_error.ipp>
#endif
