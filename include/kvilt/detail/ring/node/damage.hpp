// Tells failures of a node's own disk from other errors.
#pragma once

#include <kvilt/core/error.hpp>

#include <cerrno>

namespace kvilt::cluster {

// The bytes of a file are wrong, or its device cannot read or write them.
inline bool is_damage(const Error& error) noexcept { return error == Errc::corruption || error.os_code == EIO; }

// The node itself could not store a write. Other errors say that it should not.
inline bool is_failed_write(const Error& error) noexcept {
    return error == Errc::io || error == Errc::full || error == Errc::corruption || error == Errc::not_found ||
           error == Errc::read_only;
}

} // namespace kvilt::cluster
