// The names of enumerators, for messages and metrics. To keep compilation cheap, one function's signature spells all
// of an enum's values, and it is parsed only when a name is needed.
#pragma once

#include <kvilt/detail/core/reflection/signatures.hpp>

#include <cstddef>
#include <string_view>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::reflection {

// Only the values below this limit are found.
inline constexpr std::size_t enumerators_max = 32;

// `Enum` must have a fixed underlying type. Otherwise, casting a number beyond its enumerators is invalid.
template <class Enum, std::size_t... n>
constexpr const char* spell_enumerators(std::index_sequence<n...>) noexcept {
    return reflection::spell_values<static_cast<Enum>(n)...>();
}

// Returns "" for a number without a name. The result has static storage duration, but is not null-terminated.
template <class Enum>
constexpr std::string_view enumerator_at(std::size_t number) noexcept {
    std::string_view list = values_in(reflection::spell_enumerators<Enum>(std::make_index_sequence<enumerators_max>()));
    for (; number != 0 && !list.empty(); --number) take_value(list);
    return enumerator_in(take_value(list));
}

template <class Enum>
constexpr std::string_view enumerator_name(Enum value) noexcept {
    return reflection::enumerator_at<Enum>(static_cast<std::size_t>(value));
}

// The signature of a single value ends with it, so little of the text is parsed at compile time.
template <auto value>
consteval auto has_name() {
    return !enumerator_in(argument_in(KVILT_FUNCTION_SIGNATURE)).empty();
}

// Returns the number of enumerators of an enum that counts from 0 without gaps.
template <class Enum, std::size_t known = 0>
consteval std::size_t count_enumerators() {
    static_assert(known <= enumerators_max);
    if constexpr (has_name<static_cast<Enum>(known)>())
        return count_enumerators<Enum, known + 1>();
    else
        return known;
}

} // namespace kvilt::inline KVILT_ABI::detail::reflection
