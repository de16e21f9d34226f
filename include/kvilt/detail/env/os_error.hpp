// Turns an errno into an Error: an error code for the caller, the path, and a suggestion.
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

// `operation` is a string literal.
KVILT_DECL std::unexpected<Error> os_failure(const char* operation, std::string path, int os_code);

KVILT_DECL std::unexpected<Error> removed_while_open(const char* operation, const std::string& path);

} // namespace kvilt::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/env/os_error.ipp>
#endif
