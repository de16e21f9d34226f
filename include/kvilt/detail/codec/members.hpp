// Enumerates the fields of a struct in declaration order. This is automatic for aggregates. Other classes must be
// described with BOOST_HANA_DEFINE_STRUCT or BOOST_HANA_ADAPT_STRUCT.
#pragma once

#include <kvilt/detail/codec/aggregate.hpp>

#include <boost/hana/accessors.hpp>
#include <boost/hana/concept/struct.hpp>
#include <boost/hana/define_struct.hpp>
#include <boost/hana/first.hpp>
#include <boost/hana/for_each.hpp>
#include <boost/hana/second.hpp>
#include <boost/hana/string.hpp>
#include <boost/hana/tuple.hpp>
#include <boost/hana/unpack.hpp>

#include <concepts>
#include <tuple>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::codec {

template <class T>
concept DescribedStruct = std::is_class_v<T> && boost::hana::Struct<T>::value;

// The tuple_size test excludes std::array, which is also an aggregate.
template <class T>
concept UndescribedStruct =
    std::is_class_v<T> && std::is_aggregate_v<T> && !DescribedStruct<T> && !requires { std::tuple_size<T>::value; };

template <class T>
concept PlainStruct = UndescribedStruct<T> && count_members<T>() <= plain_members_max;

template <class T>
concept OversizedStruct = UndescribedStruct<T> && !PlainStruct<T>;

template <class T>
concept StructWithMembers = std::default_initializable<T> && (DescribedStruct<T> || PlainStruct<T>);

template <class T>
struct AnyBaseOf {
    template <class Base>
        requires(std::is_base_of_v<Base, T> && !std::same_as<Base, T>)
    operator Base() const;
};

// Excludes aggregates with a base class, for which a structured binding is usually a hard error. For code that can do
// without the fields.
template <class T>
concept InspectableStruct = StructWithMembers<T> && (DescribedStruct<T> || !requires { T{AnyBaseOf<T>()}; });

// Calls visit(field) for each field of a const or non-const object.
template <class T, class Visitor>
constexpr void for_each_member(T& object, Visitor visit) {
    using Struct = std::remove_const_t<T>;
    if constexpr (PlainStruct<Struct>)
        FieldsOf<Struct>::bind(object, [&](auto&... members) { (visit(members), ...); });
    else
        boost::hana::for_each(boost::hana::accessors<Struct>(),
                              [&](auto accessor) { visit(boost::hana::second(accessor)(object)); });
}

// The type and name of a field.
template <class Type, class Name>
struct Member {
    using type = Type;
    static constexpr std::string_view name = Name::text();
};

template <class String>
struct DescribedName {
    static consteval std::string_view text() { return String::c_str(); }
};
template <class Struct, const auto* address>
struct PlainName {
    static consteval std::string_view text() { return member_name<Struct, address>(); }
};

// Calls visit(Member<...>{}...) once, with one argument per field.
template <StructWithMembers T, class Visitor>
constexpr auto with_members(Visitor visit) {
    if constexpr (PlainStruct<T>)
        return [&]<std::size_t... n>(std::index_sequence<n...>) {
            return visit(
                Member<std::remove_cvref_t<decltype(*member_address<T, n>)>, PlainName<T, member_address<T, n>>>{}...);
        }(std::make_index_sequence<count_members<T>()>());
    else
        return boost::hana::unpack(boost::hana::accessors<T>(), [&](auto... accessors) {
            return visit(Member<std::remove_cvref_t<decltype(boost::hana::second(accessors)(std::declval<T&>()))>,
                                DescribedName<std::remove_cvref_t<decltype(boost::hana::first(accessors))>>>{}...);
        });
}

// A string as a template argument, so that compilers print it in diagnostics.
template <std::size_t size>
struct Text {
    char chars[size + 1]{};
    constexpr explicit Text(std::string_view text) noexcept { text.copy(chars, size); }
};

// Always false. clang prints the arguments of a failed condition in the error itself.
template <class Struct, Text member, class Type>
inline constexpr bool can_be_stored = false;

// Instantiated when a field cannot be stored, so that the diagnostic names the struct, the field and its type.
template <class Struct, Text member, class Type>
struct MemberWithoutCodec {
    static_assert(can_be_stored<Struct, member, Type>,
                  "kvilt: this field of the struct has a type that cannot be stored. Use std::array instead of a C "
                  "array, and give an enum an underlying type, as in enum State : int. For any other type, write a "
                  "codec, or list the remaining fields with BOOST_HANA_ADAPT_STRUCT so that only they are stored. "
                  "Paths and calendar types have their own headers: see docs/guides/codecs.md.");
};

template <class Struct>
struct TooManyMembers {
    static_assert(sizeof(Struct*) == 0, "kvilt: this struct has more than 64 fields: group some of them in a nested "
                                        "struct, which counts as one field.");
};

// Finds the first field for which codable() returns false_type, and returns its MemberWithoutCodec, wrapped in a
// type_identity.
template <class Struct, class Codable, class First, class... Rest>
constexpr auto refuse_member(Codable codable, First first, Rest... rest) {
    if constexpr (decltype(codable(first))::value)
        return codec::refuse_member<Struct>(codable, rest...);
    else if constexpr (OversizedStruct<typename First::type>)
        return std::type_identity<TooManyMembers<typename First::type>>();
    else
        return std::type_identity<
            MemberWithoutCodec<Struct, Text<First::name.size()>(First::name), typename First::type>>();
}

} // namespace kvilt::inline KVILT_ABI::detail::codec
