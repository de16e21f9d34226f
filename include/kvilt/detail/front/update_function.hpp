// Checks and calls the function that a user passes to update().
#pragma once

#include <kvilt/detail/core/callbacks/return_types.hpp>
#include <kvilt/detail/core/namespaces.hpp>

#include <concepts>
#include <functional>
#include <optional>
#include <type_traits>

namespace kvilt::inline KVILT_ABI::detail {

template <class CallOperator>
inline constexpr bool takes_rvalue_reference = false;
template <class Returned, class Class, class T, bool nothrow>
inline constexpr bool takes_rvalue_reference<Returned (Class::*)(T&&) noexcept(nothrow)> = true;
template <class Returned, class Class, class T, bool nothrow>
inline constexpr bool takes_rvalue_reference<Returned (Class::*)(T&&) const noexcept(nothrow)> = true;

// Whether the parameter of a generic lambda is `auto&&`.
template <class Function, class T>
concept Forwards = takes_rvalue_reference<decltype(&Function::template operator()<T>)>;

// Whether a function that accepts a T& can modify its argument. If the function also accepts a temporary T, it normally
// takes a copy or a const reference, and so cannot. The exceptions are functions with an `auto&&` parameter, and member
// functions of T.
template <class Function, class T>
concept Modifies = std::invocable<Function&, T&> && (std::is_member_function_pointer_v<Function> ||
                                                     !std::invocable<Function&, T> || Forwards<Function, T>);

// Calls `change` with a Value& (only if a value exists) or a std::optional<Value>&. Returns whether to write.
template <class Change, class Value>
bool run_change(Change& change, std::optional<Value>& value) {
    constexpr bool takes_value = std::invocable<Change&, Value&>;
    using Argument = std::conditional_t<takes_value, Value, std::optional<Value>>;
    static_assert(Modifies<Change, Argument>,
                  "kvilt: the function passed to update() modifies the value in place, so it must take a non-const "
                  "reference to the value or to a std::optional of it, as in [](int& n) { ++n; }.");
    if constexpr (std::invocable<Change&, Argument&>) {
        using Returned = std::invoke_result_t<Change&, Argument&>;
        detail::refuse_coroutine<Returned>();
        static_assert(std::is_void_v<Returned> || std::same_as<Returned, bool>,
                      "kvilt: the function passed to update() must return void, or a bool that says whether to write.");
        const auto call = [&](Argument& argument) {
            if constexpr (std::same_as<Returned, bool>)
                return std::invoke(change, argument);
            else
                return std::invoke(change, argument), true;
        };
        if constexpr (takes_value)
            return value && call(*value);
        else
            return call(value);
    } else {
        return false;
    }
}

// Wraps `change` in a function for update() that also copies the value to be written into `written`.
template <class Change, class Value>
auto copying_result(Change& change, std::optional<Value>& written) {
    static_assert(std::copy_constructible<Value>,
                  "kvilt: update_and_get() returns a copy of the value, and this type cannot be copied. Use update().");
    return [&change, &written](std::optional<Value>& value) {
        const bool writes = detail::run_change(change, value);
        written.reset(); // an earlier attempt may have set it
        if (writes && value) written.emplace(*value);
        return writes;
    };
}

} // namespace kvilt::inline KVILT_ABI::detail
