// The error of a write that a server may have applied.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/remote/namespaces.hpp>

#include <string>

namespace kvilt::inline KVILT_ABI::remote::detail {

[[KVILT_COLD]] inline std::unexpected<Error> unknown_outcome(const char* operation, const std::string& why,
                                                             int os_code = 0) {
    return failure(Errc::outcome_unknown, operation,
                   why + ". The write may have been applied, or may still be even after a read has missed it, so "
                         "retry only a conditional write that cannot succeed twice",
                   os_code);
}

} // namespace kvilt::inline KVILT_ABI::remote::detail
