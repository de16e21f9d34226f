// Finds the names of an enum's enumerators. C++23 has no reflection, but a function's signature spells a template
// argument by its name if it has one. To keep compilation cheap, one function takes all candidates, and its signature
// is parsed at run time.
// docs/formats/typed.md
#pragma once

#include <kvilt/codec/enumerators.hpp>
#include <kvilt/detail/codec/key_argument.hpp>
#include <kvilt/detail/codec/type_names.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/core/reflection/signatures.hpp>

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::codec {

struct Enumerator {
    std::uint64_t number = 0; // sign-extended if the enum is signed; char counts as unsigned
    std::string name{};
    bool operator==(const Enumerator&) const = default;
};

struct EnumType {
    std::string name{};                           // for messages only
    detail::LeanVector<Enumerator> enumerators{}; // without the unstored ones
    std::string renamed{};                        // kvilt::renamed_enumerators
    std::string unstored{};                       // kvilt::unstored_enumerators

    // Returns the current name of an enumerator that an earlier program recorded, or "" if it is unstored.
    KVILT_DECL std::string_view current_name(std::string_view recorded) const noexcept;
};

// The candidates are 0 to 255, then -1 to -128, then the larger powers of two.
constexpr std::uint64_t enum_candidate(std::uint64_t n) noexcept {
    return n < 256 ? n : n < 384 ? 255 - n : std::uint64_t{1} << (n - 376);
}

enum class EnumProbe : signed char { first, last_2 = 2 };
KVILT_CHECK_REFLECTION([] {
    using namespace reflection;
    std::string_view list = values_in(spell_values<EnumProbe::first, EnumProbe{-1}, EnumProbe::last_2>());
    return enumerator_in(take_value(list)) == "first" && enumerator_in(take_value(list)).empty() &&
           enumerator_in(take_value(list)) == "last_2" && list.empty();
}());

// The cast is valid for every candidate, because the underlying type is fixed.
template <FixedEnum T, std::size_t... n>
const char* spell_candidates(std::index_sequence<n...>) noexcept {
    // clang instantiates the enumerators of a class template's member only when a name is looked up in it.
    static_cast<void>(requires { T::any_name; });
    return reflection::spell_values<static_cast<T>(static_cast<std::underlying_type_t<T>>(enum_candidate(n)))...>();
}

struct SpelledEnum {
    std::string_view name{};
    std::string_view values{};
    std::string_view renamed{};
    std::string_view unstored{};
    std::size_t bytes = 1;
    bool is_signed = false;
};

KVILT_DECL void add_spelled_enum(detail::LeanVector<EnumType>& to, const SpelledEnum& spelled);

// Enums of the standard library get no enumerators, because their names differ between implementations.
template <FixedEnum T>
void add_enum(detail::LeanVector<EnumType>& to) {
    constexpr std::size_t count = is_bool<T> ? 2 : sizeof(T) == 1 ? 256 : 376 + 8 * sizeof(T);
    constexpr std::string_view name = spelling_of<T>();
    if constexpr (is_standard_type<T>)
        add_spelled_enum(to, {});
    else
        add_spelled_enum(to, {name, codec::spell_candidates<T>(std::make_index_sequence<count>()),
                              renamed_enumerators<T>, unstored_enumerators<T>, sizeof(T), sorts_signed<T>()});
}

// Adds the enums in a key of type T, in the order of its schema.
template <class T>
void add_key_enums([[maybe_unused]] detail::LeanVector<EnumType>& to) {
    if constexpr (WrapsKey<T>)
        add_key_enums<typename KeyWrapper<T>::Inner>(to);
    else if constexpr (UserKey<T>)
        return;
    else if constexpr (FixedEnum<T>)
        add_enum<T>(to);
    else if constexpr (CompositeKey<T>)
        [&]<class... Ts>(std::tuple<Ts...>*) {
            (add_key_enums<Ts>(to), ...);
        }(static_cast<typename MembersOf<T>::type*>(nullptr));
    else if constexpr (requires { typename T::value_type; })
        add_key_enums<typename T::value_type>(to);
}

} // namespace kvilt::inline KVILT_ABI::detail::codec

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/codec/enum_type.ipp>
#endif
