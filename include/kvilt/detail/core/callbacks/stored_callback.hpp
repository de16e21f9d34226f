// The type of the callbacks that are stored in options.
#pragma once

#include <kvilt/detail/core/callbacks/return_types.hpp>

#include <functional>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail {

// A std::function that refuses coroutines. A plain one would discard their result, so that they never run.
template <class... Arguments>
struct StoredCallback : std::function<void(Arguments...)> {
    StoredCallback() = default;
    StoredCallback(std::nullptr_t) noexcept {} // NOLINT: meant to be implicit
    template <std::invocable<Arguments...> Function>
        requires(!std::is_base_of_v<StoredCallback, Function>)
    StoredCallback(Function callback) : std::function<void(Arguments...)>(std::move(callback)) { // NOLINT
        detail::refuse_lost_result<std::invoke_result_t<Function&, Arguments...>>();
    }
};

} // namespace kvilt::inline KVILT_ABI::detail
