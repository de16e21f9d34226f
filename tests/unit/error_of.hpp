// The error code of a call, or none if it succeeds. Unlike Result::error(), these are safe on success.
#pragma once

#include <kvilt/core/result.hpp>

#include <optional>

template <class T>
std::optional<kvilt::Errc> error_of(const kvilt::Result<T>& result) {
    return result ? std::nullopt : std::optional(result.error().code);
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
