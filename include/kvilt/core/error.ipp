// Formats the message of an error.
#pragma once

#include <kvilt/core/error.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>

namespace kvilt::inline KVILT_ABI {

KVILT_DECL std::string Error::message() const {
    std::string text = operation;
    text.append(": ").append(name_of(code));
    if (const std::string why = reason(); !why.empty()) text.append(": ").append(why);
    return text;
}

KVILT_DECL std::string Error::reason() const {
    std::string text = subject;
    if (os_code != 0) text.append(text.empty() ? "(" : " (").append(detail::os::describe(os_code)).append(")");
    return text;
}

} // namespace kvilt::inline KVILT_ABI
