// Returns the error code of a call, or nothing if it succeeded. Unlike Result::error(), these helpers are safe to call
// on success.
#pragma once

#include <kvilt/core/result.hpp>

#include <optional>

template <class T>
std::optional<kvilt::Errc> error_of(const kvilt::Result<T>& result) {
    return result.ok() ? std::nullopt : std::optional(result.error().code);
}

template <class Call>
std::optional<kvilt::Errc> thrown_by(Call call) {
    try {
        call();
    } catch (const kvilt::Exception& exception) {
        return exception.error().code;
    }
    return std::nullopt;
}
