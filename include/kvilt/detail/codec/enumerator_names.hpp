// The names of an enum's enumerators, taken from the compiler, so that no list of them is kept by hand.
#pragma once

#include <kvilt/detail/codec/signatures.hpp>

#include <array>
#include <cstddef>
#include <string_view>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::codec {

// Returns "" for a value without a name.
template <auto value>
consteval auto enumerator_name() {
    return codec::enumerator_in(codec::argument_in(KVILT_FUNCTION_SIGNATURE));
}

template <class Enum, std::size_t... found>
consteval auto collect_enumerator_names() {
    if constexpr (codec::enumerator_name<static_cast<Enum>(sizeof...(found))>().empty())
        return std::array<std::string_view, sizeof...(found)>{codec::enumerator_name<static_cast<Enum>(found)>()...};
    else
        return codec::collect_enumerator_names<Enum, found..., sizeof...(found)>();
}

// The names, indexed by value. The enum needs a fixed underlying type, and values that count up from 0. Use this only
// in templates and `.ipp` files, because each name takes the compiler about a millisecond.
template <class Enum>
inline constexpr auto enumerator_names = codec::collect_enumerator_names<Enum>();

} // namespace kvilt::inline KVILT_ABI::detail::codec
