// Extracts names from the signature of a function template, which is the only reflection that C++23 offers.
// docs/formats/typed.md
//
// These names reach the disk, so all compilers must yield the same ones. Each user of this header checks its result on
// a known type at compile time. The functions accept any text, so that an unknown compiler fails only those checks.
//
//   g++    auto f() [with T = bank::Deposit]
//   clang  auto f() [T = bank::Deposit]
//   MSVC   auto __cdecl f<struct bank::Deposit>(void)
#pragma once

#include <kvilt/detail/core/namespaces.hpp>
#include <kvilt/detail/env/os/compiler.hpp>

#include <cstddef>
#include <string_view>
#include <type_traits>

#define KVILT_CHECK_REFLECTION(...)                                                                                    \
    static_assert(std::bool_constant<(__VA_ARGS__)>::value,                                                            \
                  "kvilt: this compiler spells names in an unknown way, so it would store a different "                \
                  "schema than other compilers do. Use g++, clang or a supported version of MSVC.")

namespace kvilt::inline KVILT_ABI::detail::reflection {

constexpr bool is_name_character(char c) noexcept {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_' || c == '.' ||
           static_cast<unsigned char>(c) >= 0x80;
}

constexpr bool is_ascii(std::string_view text) noexcept {
    for (const char c : text)
        if (static_cast<unsigned char>(c) >= 0x80 || c == '?') return false; // MSVC's substitute for a missing letter
    return true;
}

constexpr std::string_view last_identifier(std::string_view text) noexcept {
    std::size_t begin = text.size();
    while (begin != 0 && is_name_character(text[begin - 1])) --begin;
    return text.substr(begin);
}

// The signature that the functions below take apart.
template <auto... values>
constexpr const char* spell_values() {
    constexpr char last = KVILT_FUNCTION_SIGNATURE[sizeof KVILT_FUNCTION_SIGNATURE - 2];
    KVILT_CHECK_REFLECTION(last == ']' || last == ')'); // the compiler has not cut the signature short
    return KVILT_FUNCTION_SIGNATURE;
}

// Returns the template argument of a function without parameters, or "" if the signature has an unknown form.
constexpr std::string_view argument_in(std::string_view signature) noexcept {
    const bool is_gnu = signature.ends_with(']');
    const std::size_t before = signature.find(is_gnu ? '=' : '<');
    if (before == signature.npos || (!is_gnu && !signature.ends_with(">(void)"))) return {};
    signature.remove_suffix(is_gnu ? 1 : 7);
    signature.remove_prefix(before + 1);
    if (is_gnu) return signature.substr(signature.starts_with(' '));
    for (const char* keyword : {"struct ", "class ", "union ", "enum "})
        if (signature.starts_with(keyword)) signature.remove_prefix(signature.find(' ') + 1);
    return signature.substr(0, signature.size() - signature.ends_with(' '));
}

// The last argument is the address of a field: g++ writes "(& ...::Item::cents)", clang "&....cents", and MSVC
// "&...->cents".
constexpr std::string_view field_name_in(std::string_view signature) noexcept {
    std::string_view text = argument_in(signature);
    while (text.ends_with(')')) text.remove_suffix(1);
    return text.substr(text.find_last_of(":.>") + 1);
}

// Returns "guest" for "Role::guest", and "" for a value without a name, such as "(Role)1" or "(enum Role)0x1".
constexpr std::string_view enumerator_in(std::string_view value) noexcept {
    const std::string_view name = last_identifier(value);
    const bool is_number = name.empty() || name[0] == '.' || (name[0] >= '0' && name[0] <= '9');
    return is_number || name == "true" || name == "false" ? std::string_view() : name;
}

// The argument is a pack of values: g++ writes "{Role::guest, (Role)1}", clang "<Role::guest, (Role)1>", and MSVC
// "Role::guest,(enum Role)0x1". Returns the list without its brackets.
constexpr std::string_view values_in(std::string_view signature) noexcept {
    const std::string_view text = argument_in(signature);
    return signature.ends_with(']') && text.size() >= 2 ? text.substr(1, text.size() - 2) : text;
}

// Removes and returns the first of the values in `list`.
constexpr std::string_view take_value(std::string_view& list) noexcept {
    std::size_t end = 0;
    for (int depth = 0; end < list.size() && (depth > 0 || list[end] != ','); ++end) {
        const char c = list[end];
        if (c == '`') end = list.find('\'', end); // MSVC's quotes around "anonymous-namespace"
        if (c == '\'' && end + 2 < list.size()) end = list.find('\'', end + (list[end + 1] == '\\' ? 3 : 2));
        if (end == list.npos) end = list.size() - 1;
        depth += int{c == '(' || c == '<' || c == '{'} - int{c == ')' || c == '>' || c == '}'};
    }
    const std::string_view value = list.substr(0, end);
    list.remove_prefix(end + (end < list.size()));
    return value;
}

} // namespace kvilt::inline KVILT_ABI::detail::reflection
