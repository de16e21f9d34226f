// Distinguishes failures of a node's own disk from other errors.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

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

// An engine's errors advise what to do if it has the only copy. A ring resumes and repairs its nodes itself, cannot
// be opened read-only, and would lose data needlessly by restoring a backup. Errors pass through here on their way out.
inline constexpr const char* ring_advice = "; see the ring's health()";
[[KVILT_COLD]] inline void replace_engine_advice(std::string& text, const char* instead = ring_advice) {
    const std::size_t size = text.size();
    for (const std::string_view advice : {damage_cure, backup_cure, read_only_cure, removal_cure, ring_advice,
                                          "open the store read-only, or ", ", or open the store read-only"})
        while (text.contains(advice)) text.erase(text.find(advice), advice.size());
    if (text.size() != size) text += instead;
}
template <class T>
Result<T> with_ring_advice(Result<T> result, const char* instead = ring_advice) {
    if (!result.ok()) replace_engine_advice(result.error().subject, instead);
    return result;
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
