// Reflects on the fields of an aggregate, so that plain structs can be stored without any annotation. C++23 has no
// reflection: structured bindings provide the fields, and a signature with a field's address reveals its name.
#pragma once

#include <kvilt/detail/codec/signatures.hpp>
#include <kvilt/detail/core/namespaces.hpp>

#include <cstddef>
#include <string_view>
#include <tuple>
#include <type_traits>

namespace kvilt::inline KVILT_ABI::detail::codec {

// Larger structs, and classes that are not aggregates, must be described with BOOST_HANA_DEFINE_STRUCT.
inline constexpr std::size_t plain_members_max = 16;

// Each {} initializes one field of any type, so the field count is the number of these expressions that compile.
// Returns at most plain_members_max + 1.
template <class T>
consteval std::size_t count_members() {
    return std::size_t{0} + requires { T{{}}; } + requires { T{{}, {}}; } + requires { T{{}, {}, {}}; } +
           requires { T{{}, {}, {}, {}}; } + requires { T{{}, {}, {}, {}, {}}; } +
           requires { T{{}, {}, {}, {}, {}, {}}; } + requires { T{{}, {}, {}, {}, {}, {}, {}}; } +
           requires { T{{}, {}, {}, {}, {}, {}, {}, {}}; } + requires { T{{}, {}, {}, {}, {}, {}, {}, {}, {}}; } +
           requires { T{{}, {}, {}, {}, {}, {}, {}, {}, {}, {}}; } +
           requires { T{{}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}}; } + requires {
               T{{}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}};
           } + requires { T{{}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}}; } + requires {
               T{{}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}};
           } + requires { T{{}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}}; } + requires {
               T{{}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}};
           } + requires { T{{}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}}; };
}

template <std::size_t count>
using Count = std::integral_constant<std::size_t, count>;

// Calls visit(fields...) with the fields of a const or non-const object.
template <class T, class Visitor>
constexpr auto bind_members(Count<0>, T&, Visitor visit) {
    return visit();
}
template <class T, class Visitor>
constexpr auto bind_members(Count<1>, T& object, Visitor visit) {
    auto& [a] = object;
    return visit(a);
}
template <class T, class Visitor>
constexpr auto bind_members(Count<2>, T& object, Visitor visit) {
    auto& [a, b] = object;
    return visit(a, b);
}
template <class T, class Visitor>
constexpr auto bind_members(Count<3>, T& object, Visitor visit) {
    auto& [a, b, c] = object;
    return visit(a, b, c);
}
template <class T, class Visitor>
constexpr auto bind_members(Count<4>, T& object, Visitor visit) {
    auto& [a, b, c, d] = object;
    return visit(a, b, c, d);
}
template <class T, class Visitor>
constexpr auto bind_members(Count<5>, T& object, Visitor visit) {
    auto& [a, b, c, d, e] = object;
    return visit(a, b, c, d, e);
}
template <class T, class Visitor>
constexpr auto bind_members(Count<6>, T& object, Visitor visit) {
    auto& [a, b, c, d, e, f] = object;
    return visit(a, b, c, d, e, f);
}
template <class T, class Visitor>
constexpr auto bind_members(Count<7>, T& object, Visitor visit) {
    auto& [a, b, c, d, e, f, g] = object;
    return visit(a, b, c, d, e, f, g);
}
template <class T, class Visitor>
constexpr auto bind_members(Count<8>, T& object, Visitor visit) {
    auto& [a, b, c, d, e, f, g, h] = object;
    return visit(a, b, c, d, e, f, g, h);
}
template <class T, class Visitor>
constexpr auto bind_members(Count<9>, T& object, Visitor visit) {
    auto& [a, b, c, d, e, f, g, h, i] = object;
    return visit(a, b, c, d, e, f, g, h, i);
}
template <class T, class Visitor>
constexpr auto bind_members(Count<10>, T& object, Visitor visit) {
    auto& [a, b, c, d, e, f, g, h, i, j] = object;
    return visit(a, b, c, d, e, f, g, h, i, j);
}
template <class T, class Visitor>
constexpr auto bind_members(Count<11>, T& object, Visitor visit) {
    auto& [a, b, c, d, e, f, g, h, i, j, k] = object;
    return visit(a, b, c, d, e, f, g, h, i, j, k);
}
template <class T, class Visitor>
constexpr auto bind_members(Count<12>, T& object, Visitor visit) {
    auto& [a, b, c, d, e, f, g, h, i, j, k, l] = object;
    return visit(a, b, c, d, e, f, g, h, i, j, k, l);
}
template <class T, class Visitor>
constexpr auto bind_members(Count<13>, T& object, Visitor visit) {
    auto& [a, b, c, d, e, f, g, h, i, j, k, l, m] = object;
    return visit(a, b, c, d, e, f, g, h, i, j, k, l, m);
}
template <class T, class Visitor>
constexpr auto bind_members(Count<14>, T& object, Visitor visit) {
    auto& [a, b, c, d, e, f, g, h, i, j, k, l, m, n] = object;
    return visit(a, b, c, d, e, f, g, h, i, j, k, l, m, n);
}
template <class T, class Visitor>
constexpr auto bind_members(Count<15>, T& object, Visitor visit) {
    auto& [a, b, c, d, e, f, g, h, i, j, k, l, m, n, o] = object;
    return visit(a, b, c, d, e, f, g, h, i, j, k, l, m, n, o);
}
template <class T, class Visitor>
constexpr auto bind_members(Count<16>, T& object, Visitor visit) {
    auto& [a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p] = object;
    return visit(a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p);
}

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
inline constexpr auto member_addresses =
    codec::bind_members(Count<count_members<T>()>(), never_constructed<T>.object,
                        [](const auto&... members) { return std::tuple(&members...); });

// A compiler writes a name with letters outside ASCII in the encoding of string literals, which has to be UTF-8.
template <const auto* address>
consteval auto member_name() {
    constexpr std::string_view name = field_name_in(KVILT_FUNCTION_SIGNATURE);
    if constexpr (std::string_view("\u00e4") != "\xc3\xa4")
        static_assert(is_ascii(name), "kvilt: a field name with letters outside ASCII needs UTF-8 string literals: "
                                      "compile with /utf-8 or -fexec-charset=UTF-8.");
    return name;
}

struct FieldProbe {
    int first;
    struct {
        char inner;
    } second_2;
};
KVILT_CHECK_REFLECTION(count_members<FieldProbe>() == 2 &&
                       member_name<codec::bind_members(Count<2>(), never_constructed<FieldProbe>.object,
                                                       [](const auto&, const auto& last) { return &last; })>() ==
                           "second_2");

} // namespace kvilt::inline KVILT_ABI::detail::codec
