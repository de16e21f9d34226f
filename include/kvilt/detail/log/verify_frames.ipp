// Definitions for verify_frames.hpp.
#pragma once

#include <kvilt/detail/log/verify_frames.hpp>

namespace kvilt::inline KVILT_ABI::log::detail {

KVILT_DECL std::unexpected<Error> damaged_frame(const std::string& path, std::size_t offset) {
    return failure(Errc::corruption, "verify log",
                   path + " at offset " + std::to_string(offset) + ": no valid frame" + damage_cure);
}

} // namespace kvilt::inline KVILT_ABI::log::detail
