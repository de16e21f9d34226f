// Lists the members of a struct in their order: of a plain struct (an aggregate) by itself, of any other class if it is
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
#include <utility>

namespace kvilt::typed {

template <class T>
concept DescribedStruct = std::is_class_v<T> && boost::hana::Struct<T>::value;

// std::array is an aggregate too: it has a tuple size.
template <class T>
concept PlainStruct = std::is_class_v<T> && std::is_aggregate_v<T> && !DescribedStruct<T> &&
                      !requires { std::tuple_size<T>::value; } && count_members<T>() <= plain_members_max;

template <class T>
concept StructWithMembers = std::default_initializable<T> && (DescribedStruct<T> || PlainStruct<T>);

// Calls visit(member) for each member of an object, const or not.
template <class T, class Visitor>
constexpr void for_each_member(T& object, Visitor visit) {
    using Struct = std::remove_const_t<T>;
    if constexpr (PlainStruct<Struct>)
        bind_members(Count<count_members<Struct>()>(), object, [&](auto&... members) { (visit(members), ...); });
    else
        boost::hana::for_each(boost::hana::accessors<Struct>(),
                              [&](auto accessor) { visit(boost::hana::second(accessor)(object)); });
}

// The type and name of a member.
template <class Type, class Name>
struct Member {
    using type = Type;
    static constexpr std::string_view name = Name::text();
};

template <class String>
struct DescribedName {
    static consteval std::string_view text() { return String::c_str(); }
};
template <const auto* address>
struct PlainName {
    static consteval std::string_view text() { return member_name<address>(); }
};

// Calls visit(Member<...>{}...) once, with all members.
template <StructWithMembers T, class Visitor>
constexpr auto with_members(Visitor visit) {
    if constexpr (PlainStruct<T>)
        return [&]<std::size_t... n>(std::index_sequence<n...>) {
            return visit(Member<std::remove_cvref_t<decltype(*std::get<n>(member_addresses<T>))>,
                                PlainName<std::get<n>(member_addresses<T>)>>{}...);
        }(std::make_index_sequence<count_members<T>()>());
    else
        return boost::hana::unpack(boost::hana::accessors<T>(), [&](auto... accessors) {
            return visit(Member<std::remove_cvref_t<decltype(boost::hana::second(accessors)(std::declval<T&>()))>,
                                DescribedName<std::remove_cvref_t<decltype(boost::hana::first(accessors))>>>{}...);
        });
}

// Text as an argument of a template, which compilers show in their errors.
template <std::size_t size>
struct Text {
    char chars[size + 1]{};
    constexpr explicit Text(std::string_view text) noexcept { text.copy(chars, size); }
};

// A struct that cannot be stored because of one member: compilers name all three.
template <class Struct, Text member, class Type>
struct MemberWithoutCodec {
    static_assert(
        sizeof(Type*) == 0,
        "kvilt: this member of the struct has a type that cannot be stored. An array must be a std::array, and an "
        "enum has a type: enum State : int. Give any other type a codec, or list the other members with "
        "BOOST_HANA_ADAPT_STRUCT: they alone are then stored.");
};

// Returns the type_identity of a MemberWithoutCodec for the first Member of which codable(member) is false_type.
template <class Struct, class Codable, class First, class... Rest>
constexpr auto refuse_member(Codable codable, First first, Rest... rest) {
    if constexpr (decltype(codable(first))::value)
        return refuse_member<Struct>(codable, rest...);
    else
        return std::type_identity<
            MemberWithoutCodec<Struct, Text<First::name.size()>(First::name), typename First::type>>();
}

} // namespace kvilt::typed
