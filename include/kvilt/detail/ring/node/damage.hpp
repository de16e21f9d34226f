// Distinguishes failures of a node's own disk from other errors.
#pragma once

#include <kvilt/core/error.hpp>

#include <cerrno>

namespace kvilt::cluster {

// A file is corrupt, or the device reported an I/O error.
inline bool is_damage(const Error& error) noexcept { return error == Errc::corruption || error.os_code == EIO; }

// The node was unable to store a write. Other errors mean that it rejected the write deliberately.
inline bool is_failed_write(const Error& error) noexcept {
    return error == Errc::io || error == Errc::full || error == Errc::corruption || error == Errc::not_found ||
           error == Errc::read_only;
}

} // namespace kvilt::cluster
