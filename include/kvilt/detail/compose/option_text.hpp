// Formats the value of an option. Structs are reflected, so a policy needs no code to have its options printed.
#pragma once

#include <kvilt/core/duration.hpp>
#include <kvilt/detail/codec/members.hpp>
#include <kvilt/detail/core/reflection/enumerators.hpp>

#include <array>
#include <charconv>
#include <cstdint>
#include <initializer_list>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

namespace kvilt::inline KVILT_ABI::compose::detail {

// Calls visit(name, value) for each field of a struct.
template <class T, class Visitor>
void for_each_field(const T& object, Visitor visit) {
    constexpr auto names = codec::with_members<T>(
        [](auto... members) { return std::array<std::string_view, sizeof...(members)>{decltype(members)::name...}; });
    auto name = names.begin();
    codec::for_each_member(object, [&](const auto& value) { visit(*name++, value); });
}

template <class Enum>
std::string enum_text(Enum value) {
    std::string_view name;
    if constexpr (requires { Enum{0}; } && !std::is_same_v<std::underlying_type_t<Enum>, bool>) // a fixed type
        name = reflection::enumerator_name(value);
    return name.empty() ? std::to_string(+std::to_underlying(value)) : std::string(name);
}

struct Unit {
    std::int64_t size;
    const char* suffix;
};

// Formats `count` in the first of `units` that divides it evenly, or with `suffix` if none does.
template <class Count>
std::string scaled_text(Count count, std::initializer_list<Unit> units, const char* suffix) {
    for (const Unit& unit : units)
        if (const auto size = static_cast<Count>(unit.size); count != 0 && count % size == 0)
            return std::to_string(count / size) + unit.suffix;
    return std::to_string(count) + suffix;
}

// Keys, such as the splits of a partition, may contain any byte.
template <class Text>
std::string quoted_text(const Text& bytes) {
    std::string text = "\"";
    for (const char one : std::string_view(bytes)) {
        const auto byte = static_cast<unsigned char>(one);
        if (byte >= ' ' && byte <= '~' && one != '"' && one != '\\')
            text += one;
        else
            text += {'\\', 'x', "0123456789abcdef"[byte / 16], "0123456789abcdef"[byte % 16]};
    }
    return text + '"';
}

// By convention, an option that is measured in bytes has "bytes" in its name.
template <class T>
std::string option_text(std::string_view name, const T& value) {
    std::string parts;
    const auto add = [&](const std::string& part) { parts.append(parts.empty() ? "" : ", ").append(part); };
    if constexpr (std::is_same_v<T, bool>) {
        return value ? "true" : "false";
    } else if constexpr (std::is_enum_v<T>) {
        return enum_text(value);
    } else if constexpr (std::is_unsigned_v<T>) {
        if (!name.contains("bytes")) return std::to_string(value);
        return scaled_text<std::uint64_t>(value, {{1 << 30, " GiB"}, {1 << 20, " MiB"}, {1 << 10, " KiB"}}, "");
    } else if constexpr (std::is_arithmetic_v<T>) {
        std::array<char, 48> digits;
        return {digits.data(), std::to_chars(digits.data(), digits.data() + digits.size(), value).ptr};
    } else if constexpr (std::is_convertible_v<T, Duration>) {
        return scaled_text(Duration(value).count(),
                           {{3'600'000'000, "h"}, {60'000'000, "min"}, {1'000'000, "s"}, {1'000, "ms"}}, "us");
    } else if constexpr (std::is_pointer_v<T>) {
        return value == nullptr ? "null" : "set";
    } else if constexpr (requires { value.value_or(*value); }) {
        return value ? option_text(name, *value) : "unset";
    } else if constexpr (std::is_convertible_v<T, std::string_view>) {
        return quoted_text(value);
    } else if constexpr (requires { value.begin() != value.end(); }) {
        for (const auto& element : value) add(option_text(name, element));
        return "[" + parts + "]";
    } else if constexpr (codec::InspectableStruct<T>) {
        for_each_field(value, [&](std::string_view field, const auto& part) {
            add(std::string(field) + " = " + option_text(field, part));
        });
        return "{" + parts + "}";
    } else {
        return "?";
    }
}

} // namespace kvilt::inline KVILT_ABI::compose::detail
