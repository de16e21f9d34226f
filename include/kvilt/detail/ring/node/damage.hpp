// Distinguishes failures of a node's own disk from other errors.
#pragma once

#include <kvilt/core/error.hpp>
#include <kvilt/core/node_id.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

inline std::string name_of(NodeId node) { return "node " + std::to_string(node.number); }

// A file is corrupt, or the device reported an I/O error.
inline bool is_damage(const Error& error) noexcept {
    return error == Errc::corruption || error.os_code == os::device_error;
}

// The node was unable to read or store something, so another replica may succeed. Other errors mean that it rejected
// the request deliberately.
constexpr bool is_storage_failure(Errc code) noexcept {
    return code == Errc::io || code == Errc::full || code == Errc::corruption || code == Errc::not_found ||
           code == Errc::read_only;
}
inline bool is_failed_write(const Error& error) noexcept { return is_storage_failure(error.code); }

// An engine's errors advise what to do if it has the only copy. On a ring, restoring a backup would lose data
// needlessly.
inline std::string without_engine_advice(std::string text) {
    for (const std::string_view advice : {damage_cure, "; fix the cause, then call resume() or reopen the store",
                                          ": copy any data you need before closing the store"})
        while (text.contains(advice)) text.erase(text.find(advice), advice.size());
    return text;
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
