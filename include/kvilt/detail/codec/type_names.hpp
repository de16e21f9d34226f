// Type names, limited to the parts that all compilers spell identically. Schemas use them to identify variant
// alternatives.
// docs/formats/typed.md
#pragma once

#include <kvilt/detail/codec/schema_writers.hpp>

#include <cstddef>
#include <string_view>
#include <type_traits>

namespace kvilt::inline KVILT_ABI::detail::codec {

// The compiler's own spelling.
template <class T>
consteval auto spelling_of() {
    return reflection::argument_in(KVILT_FUNCTION_SIGNATURE);
}

// The name of a class or enum, without its scope and template arguments. Empty for other types and for unnamed types.
template <class T>
consteval std::string_view unqualified_name() {
    if (!std::is_class_v<T> && !std::is_enum_v<T>) return {};
    std::string_view text = spelling_of<T>();
    for (std::size_t open = 0; open != 0 || text.ends_with('>'); text.remove_suffix(1)) {
        if (text.back() == '>') ++open;
        if (text.back() == '<') --open;
    }
    return reflection::last_identifier(text);
}

// The namespace or class that directly encloses T. Empty for a template specialization or an unnamed scope.
template <class T>
consteval std::string_view scope_name() {
    std::string_view text = spelling_of<T>();
    text.remove_suffix(reflection::last_identifier(text).size());
    if (!text.ends_with("::")) return {};
    text.remove_suffix(2);
    // Some compilers spell out kvilt's inline namespace, whose name changes with every release.
    if (text.starts_with("kvilt::v") && text.rfind(':') == 6 && text[8] >= '0' && text[8] <= '9') return "kvilt";
    return reflection::last_identifier(text);
}

template <class T>
inline constexpr bool is_standard_type = spelling_of<T>().starts_with("std::");

namespace probe {

struct Plain;
template <class>
class Nested;

} // namespace probe

KVILT_CHECK_REFLECTION(unqualified_name<probe::Nested<probe::Nested<probe::Plain>>>() == "Nested" &&
                       unqualified_name<probe::Plain>() == "Plain" && scope_name<probe::Plain>() == "probe" &&
                       is_standard_type<std::string_view> && !is_standard_type<probe::Plain>);

// Calls visit(std::string_view) with the name of each user-defined class and enum among T's template arguments, and
// with the decimal value of each integer or enumerator passed to a user-defined template.
template <class T>
struct TemplateArguments {
    static constexpr void visit_names(auto&) {}
};

template <class T>
constexpr void visit_argument(auto& visit) {
    constexpr std::string_view name = unqualified_name<T>();
    if constexpr (!is_standard_type<T> && !name.empty()) visit(name);
    // Skip allocators, comparators and hashers, which only repeat the container's element type.
    constexpr bool repeats = name == "allocator" || name == "less" || name == "hash" || name == "equal_to";
    if constexpr (!is_standard_type<T> || !repeats) TemplateArguments<T>::visit_names(visit);
}

template <class T, auto value>
constexpr void visit_number(auto& visit) {
    if constexpr (!is_standard_type<T> && (std::is_integral_v<decltype(value)> || std::is_enum_v<decltype(value)>)) {
        char digits[20]{};
        std::size_t begin = sizeof digits;
        for (auto rest = static_cast<unsigned long long>(value); rest != 0 || begin == sizeof digits; rest /= 10)
            digits[--begin] = static_cast<char>('0' + rest % 10);
        visit(std::string_view(digits + begin, sizeof digits - begin));
    }
}

template <template <class...> class Template, class... Arguments>
struct TemplateArguments<Template<Arguments...>> {
    static constexpr void visit_names([[maybe_unused]] auto& visit) {
        using T = Template<Arguments...>;
        // Skip the arguments of a nested variant. Its own schema names its alternatives, and adding one later must not
        // change the name of the enclosing type.
        if constexpr (!is_standard_type<T> || unqualified_name<T>() != "variant")
            (visit_argument<std::remove_cv_t<Arguments>>(visit), ...);
    }
};
template <template <auto...> class Template, auto first, auto... rest>
struct TemplateArguments<Template<first, rest...>> {
    static constexpr void visit_names(auto& visit) {
        visit_number<Template<first, rest...>, first>(visit);
        (visit_number<Template<first, rest...>, rest>(visit), ...);
    }
};
template <template <class, auto> class Template, class Argument, auto value>
struct TemplateArguments<Template<Argument, value>> {
    static constexpr void visit_names(auto& visit) {
        visit_argument<std::remove_cv_t<Argument>>(visit);
        visit_number<Template<Argument, value>, value>(visit);
    }
};

// Calls visit(std::string_view) with each qualifier that distinguishes T from other types with the same unqualified
// name: "In" for Amount<In>, "Deposit" for std::vector<Deposit>, "deposit" for deposit::Event.
template <class T>
constexpr void visit_qualifiers(auto visit) {
    if constexpr (!is_standard_type<T> && !scope_name<T>().empty()) visit(scope_name<T>());
    TemplateArguments<T>::visit_names(visit);
}

template <class T>
consteval bool has_qualifiers() {
    bool any = false;
    visit_qualifiers<T>([&](std::string_view) { any = true; });
    return any;
}

} // namespace kvilt::inline KVILT_ABI::detail::codec
