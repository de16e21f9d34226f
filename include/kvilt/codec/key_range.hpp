// Ranges of the keys that kvilt::key() has encoded for a store's own key space. Maps and tables have Query instead.
// docs/guides/key_value.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/range.hpp>
#include <kvilt/detail/codec/key_argument.hpp>

namespace kvilt::inline KVILT_ABI {

/// @cond

namespace detail::codec {

template <class Key>
concept VectorKey =
    !UserKey<Key> && std::same_as<Key, std::vector<typename Key::value_type, typename Key::allocator_type>>;

// Appends the field number `n` of a Key, or only the beginning of that field.
template <class Key, std::size_t n, bool whole, class Argument>
bool append_leading_field(std::string& to, const Argument& argument) {
    if constexpr (VectorKey<Key>) {
        to.push_back('\1'); // see KeyPart<std::vector<T>>
        return codec::append_leading_field<std::tuple<typename Key::value_type>, 0, whole>(to, argument);
    } else {
        using Members = typename MembersOf<Key>::type;
        static_assert(n < std::tuple_size_v<Members>, "kvilt: there are more arguments than the key has fields.");
        using Field = std::tuple_element_t<n, Members>;
        if constexpr (whole) {
            return codec::append_part_as<Field>(to, argument);
        } else {
            static_assert(PartHasPrefixes<Field>,
                          "kvilt: the last argument of prefix<Key>() must belong to a string field. "
                          "To match whole fields, use keys_with<Key>().");
            codec::append_part_prefix<Field>(to, argument);
            return true;
        }
    }
}

// The first `whole` arguments are whole fields.
template <class Key, std::size_t whole, std::size_t... n, class... Fields>
Range leading_fields_range(std::index_sequence<n...>, const Fields&... fields) {
    static_assert(CompositeKey<Key> || VectorKey<Key>,
                  "kvilt: only a tuple, pair, struct or vector has leading fields. Use range() or between().");
    std::string head;
    if ((codec::append_leading_field<Key, n, (n < whole)>(head, fields) && ...)) return prefix(head);
    return {{}, std::string()};
}

} // namespace detail::codec

/// @endcond

/// Returns the range of the keys of type `Key` whose leading fields equal `fields`: `keys_with<Key>(7, "ann")`.
///
/// `Key` is a tuple, pair, struct or vector. Arguments are matched by value, as in a Map, and an integer outside the
/// range of its field matches no key.
template <class Key, class... Fields>
    requires(sizeof...(Fields) != 0)
[[nodiscard]] Range keys_with(const Fields&... fields) {
    return detail::codec::leading_fields_range<Key, sizeof...(Fields)>(std::index_sequence_for<Fields...>(), fields...);
}

/// Like keys_with(), but the last argument is the beginning of a string field: `prefix<Key>(7, "an")` matches the keys
/// (7, "ann") and (7, "anna").
///
/// That field, or `Key` itself, can have any type that Query::prefix() supports.
template <class Key, class... Fields>
    requires(sizeof...(Fields) != 0)
[[nodiscard]] Range prefix(const Fields&... fields) {
    if constexpr (detail::codec::HasPrefixes<Key>) {
        std::string head;
        detail::codec::append_key_prefix<Key>(head, fields...);
        return prefix(head);
    } else if constexpr (detail::codec::Nullable<Key>::value) {
        return prefix<std::tuple<Key>>(fields...);
    } else {
        return detail::codec::leading_fields_range<Key, sizeof...(Fields) - 1>(std::index_sequence_for<Fields...>(),
                                                                               fields...);
    }
}

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
