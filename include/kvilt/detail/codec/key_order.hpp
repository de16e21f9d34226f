// How the order of a key type's bytes relates to the order of its values.
#pragma once

#include <kvilt/detail/codec/key_argument.hpp>

namespace kvilt::inline KVILT_ABI::detail::codec {

// Describes all parts of a key together, at any depth.
struct KeyOrder {
    bool ascends = false;
    bool descends = false;
    bool has_optional = false;

    friend constexpr KeyOrder operator|(KeyOrder a, KeyOrder b) noexcept {
        return {a.ascends || b.ascends, a.descends || b.descends, a.has_optional || b.has_optional};
    }
};

template <class T>
constexpr KeyOrder order_of();

// The combined order of the elements `first + n` of the tuple `Members`.
template <class Members, std::size_t first, std::size_t... n>
constexpr KeyOrder order_of_members(std::index_sequence<n...>) {
    return (KeyOrder() | ... | codec::order_of<std::tuple_element_t<first + n, Members>>());
}

template <class T>
constexpr KeyOrder order_of() {
    if constexpr (is_optional<T>) {
        return {.has_optional = true};
    } else if constexpr (WrapsKey<T>) {
        constexpr KeyOrder inner = codec::order_of<typename KeyWrapper<T>::Inner>();
        return {.ascends = inner.descends, .descends = inner.ascends, .has_optional = inner.has_optional};
    } else if constexpr (std::is_scalar_v<T> || BytesLike<T> || UserKey<T>) {
        return {.ascends = true};
    } else if constexpr (CompositeKey<T>) {
        using Members = typename MembersOf<T>::type;
        return codec::order_of_members<Members, 0>(std::make_index_sequence<std::tuple_size_v<Members>>());
    } else if constexpr (requires { typename T::value_type; }) { // a vector sorts after its prefixes, unlike an array
        constexpr bool is_vector = requires { typename T::allocator_type; };
        return codec::order_of<typename T::value_type>() | KeyOrder{.ascends = is_vector};
    } else {
        return {.ascends = true};
    }
}

} // namespace kvilt::inline KVILT_ABI::detail::codec
