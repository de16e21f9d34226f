// Reflects on the fields of an aggregate, so that plain structs can be stored without any annotation. C++23 has no
// reflection: structured bindings provide the fields, and a signature with a field's address reveals its name.
#pragma once

#include <kvilt/detail/core/namespaces.hpp>
#include <kvilt/detail/core/reflection/signatures.hpp>

#include <boost/hana/basic_tuple.hpp>

#include <cstddef>
#include <string_view>

namespace kvilt::inline KVILT_ABI::detail::codec {

inline constexpr std::size_t plain_members_max = 64;

// The operations that need one piece of source text for each number of fields:
//
// - `fit<T>` is true if T has at least `count` fields, because each {} initializes one field of any type.
// - bind(object, visit) calls visit(fields...) with the fields of a const or non-const object.
template <std::size_t count>
struct Fields;

template <>
struct Fields<0> {
    template <class T, class Visitor>
    static constexpr auto bind(T&, Visitor visit) {
        return visit();
    }
};

// clang-format off
#define KVILT_UNWRAP(...) __VA_ARGS__
#define KVILT_FIELDS(count, braces, ...)                                                                               \
    template <>                                                                                                        \
    struct Fields<count> {                                                                                             \
        template <class T>                                                                                             \
        static constexpr bool fit = requires { T{KVILT_UNWRAP braces}; };                                              \
        template <class T, class Visitor>                                                                              \
        static constexpr auto bind(T& object, Visitor visit) {                                                         \
            auto& [__VA_ARGS__] = object;                                                                              \
            return visit(__VA_ARGS__);                                                                                 \
        }                                                                                                              \
    };
// Defines Fields<count> to Fields<count + 7>, given `count` pairs of braces and `count` names.
#define KVILT_EIGHT_COUNTS(count, braces, ...)                                                                         \
    KVILT_FIELDS(count, braces, __VA_ARGS__)                                                                           \
    KVILT_FIELDS(count + 1, (KVILT_UNWRAP braces, {}), __VA_ARGS__, t)                                                 \
    KVILT_FIELDS(count + 2, (KVILT_UNWRAP braces, {}, {}), __VA_ARGS__, t, u)                                          \
    KVILT_FIELDS(count + 3, (KVILT_UNWRAP braces, {}, {}, {}), __VA_ARGS__, t, u, v)                                   \
    KVILT_FIELDS(count + 4, (KVILT_UNWRAP braces, {}, {}, {}, {}), __VA_ARGS__, t, u, v, w)                            \
    KVILT_FIELDS(count + 5, (KVILT_UNWRAP braces, {}, {}, {}, {}, {}), __VA_ARGS__, t, u, v, w, x)                     \
    KVILT_FIELDS(count + 6, (KVILT_UNWRAP braces, {}, {}, {}, {}, {}, {}), __VA_ARGS__, t, u, v, w, x, y)              \
    KVILT_FIELDS(count + 7, (KVILT_UNWRAP braces, {}, {}, {}, {}, {}, {}, {}), __VA_ARGS__, t, u, v, w, x, y, z)
#define KVILT_BRACES {}, {}, {}, {}, {}, {}, {}, {}
#define KVILT_NAMES(a) a##1, a##2, a##3, a##4, a##5, a##6, a##7, a##8
KVILT_EIGHT_COUNTS(1, ({}), s)
KVILT_EIGHT_COUNTS(9, ({}, KVILT_BRACES), s, KVILT_NAMES(a))
KVILT_EIGHT_COUNTS(17, ({}, KVILT_BRACES, KVILT_BRACES), s, KVILT_NAMES(a), KVILT_NAMES(b))
KVILT_EIGHT_COUNTS(25, ({}, KVILT_BRACES, KVILT_BRACES, KVILT_BRACES),
    s, KVILT_NAMES(a), KVILT_NAMES(b), KVILT_NAMES(c))
KVILT_EIGHT_COUNTS(33, ({}, KVILT_BRACES, KVILT_BRACES, KVILT_BRACES, KVILT_BRACES),
    s, KVILT_NAMES(a), KVILT_NAMES(b), KVILT_NAMES(c), KVILT_NAMES(d))
KVILT_EIGHT_COUNTS(41, ({}, KVILT_BRACES, KVILT_BRACES, KVILT_BRACES, KVILT_BRACES, KVILT_BRACES),
    s, KVILT_NAMES(a), KVILT_NAMES(b), KVILT_NAMES(c), KVILT_NAMES(d), KVILT_NAMES(e))
KVILT_EIGHT_COUNTS(49, ({}, KVILT_BRACES, KVILT_BRACES, KVILT_BRACES, KVILT_BRACES, KVILT_BRACES, KVILT_BRACES),
    s, KVILT_NAMES(a), KVILT_NAMES(b), KVILT_NAMES(c), KVILT_NAMES(d), KVILT_NAMES(e), KVILT_NAMES(f))
KVILT_EIGHT_COUNTS(57, ({}, KVILT_BRACES, KVILT_BRACES, KVILT_BRACES, KVILT_BRACES, KVILT_BRACES, KVILT_BRACES,
    KVILT_BRACES),
    s, KVILT_NAMES(a), KVILT_NAMES(b), KVILT_NAMES(c), KVILT_NAMES(d), KVILT_NAMES(e), KVILT_NAMES(f),
    KVILT_NAMES(g))
KVILT_FIELDS(65, ({}, KVILT_BRACES, KVILT_BRACES, KVILT_BRACES, KVILT_BRACES, KVILT_BRACES, KVILT_BRACES,
    KVILT_BRACES, KVILT_BRACES),
    s, KVILT_NAMES(a), KVILT_NAMES(b), KVILT_NAMES(c), KVILT_NAMES(d), KVILT_NAMES(e), KVILT_NAMES(f),
    KVILT_NAMES(g), KVILT_NAMES(h))
#undef KVILT_NAMES
#undef KVILT_BRACES
#undef KVILT_EIGHT_COUNTS
#undef KVILT_FIELDS
#undef KVILT_UNWRAP
// clang-format on

// Returns at most plain_members_max + 1. Counts upwards, so that a small struct pays only for the fields that it has.
template <class T, std::size_t known = 0>
consteval std::size_t count_members() {
    if constexpr (known > plain_members_max)
        return known;
    else if constexpr (Fields<known + 1>::template fit<T>)
        return count_members<T, known + 1>();
    else
        return known;
}

template <class T>
using FieldsOf = Fields<count_members<T>()>;

// Holds an object that is never constructed. Its fields still have addresses, even at compile time.
template <class T>
union NeverConstructed {
    constexpr NeverConstructed() noexcept : none() {}
    constexpr ~NeverConstructed() {}
    char none;
    T object;
};
template <class T>
inline constexpr NeverConstructed<T> never_constructed{};

template <class T>
inline constexpr auto member_addresses = FieldsOf<T>::bind(
    never_constructed<T>.object, [](const auto&... members) { return boost::hana::make_basic_tuple(&members...); });
template <class T, std::size_t n>
inline constexpr auto member_address = boost::hana::at_c<n>(member_addresses<T>);

// A compiler writes a name with letters outside ASCII in the encoding of string literals, which has to be UTF-8.
// MSVC can take the addresses of two structs' fields for the same template argument, so `Struct` keeps them apart.
template <class Struct, const auto* address>
consteval auto member_name() {
    constexpr std::string_view name = reflection::field_name_in(KVILT_FUNCTION_SIGNATURE);
    if constexpr (std::string_view("\u00e4") != "\xc3\xa4")
        static_assert(reflection::is_ascii(name),
                      "kvilt: a field name with letters outside ASCII needs UTF-8 string literals: "
                      "compile with /utf-8 or -fexec-charset=UTF-8.");
    return name;
}

struct FieldProbe {
    int first;
    struct {
        char inner;
    } second_2;
};
struct OtherFieldProbe { // differs only in its names
    int one;
    decltype(FieldProbe::second_2) two;
};
template <class Probe>
consteval std::string_view second_name_of() {
    constexpr auto address =
        Fields<2>::bind(never_constructed<Probe>.object, [](const auto&, const auto& last) { return &last; });
    return member_name<Probe, address>();
}
KVILT_CHECK_REFLECTION(count_members<FieldProbe>() == 2 && second_name_of<FieldProbe>() == "second_2" &&
                       second_name_of<OtherFieldProbe>() == "two");

} // namespace kvilt::inline KVILT_ABI::detail::codec
