// Parses the compiler's spelling of an enum's values.
#pragma once

#include <kvilt/detail/codec/enum_type.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>

namespace kvilt::inline KVILT_ABI::detail::codec {

// Removes and returns the first identifier of `text`. Returns "" if there is none.
inline std::string_view take_identifier(std::string_view& text) noexcept {
    while (!text.empty() && !reflection::is_name_character(text.front())) text.remove_prefix(1);
    std::size_t size = 0;
    while (size < text.size() && reflection::is_name_character(text[size])) ++size;
    return std::exchange(text, text.substr(size)).substr(0, size);
}

KVILT_DECL std::string_view EnumType::current_name(std::string_view recorded) const noexcept {
    for (std::string_view rest = unstored; !rest.empty();)
        if (take_identifier(rest) == recorded) return {};
    for (std::string_view rest = renamed; !rest.empty();) {
        const std::string_view before = take_identifier(rest);
        const std::string_view after = take_identifier(rest);
        if (before == recorded && !after.empty()) recorded = after;
    }
    return recorded;
}

KVILT_DECL void add_spelled_enum(detail::LeanVector<EnumType>& to, const SpelledEnum& spelled) {
    EnumType& type = to.emplace_back();
    type.name = spelled.name;
    type.renamed = spelled.renamed;
    type.unstored = spelled.unstored;
    for (const std::string_view scope : {"{anonymous}::", "(anonymous namespace)::", "`anonymous-namespace'::"})
        for (std::size_t at = 0; (at = type.name.find(scope)) != std::string::npos;) type.name.erase(at, scope.size());
    const std::size_t unused_bits = 64 - 8 * spelled.bytes;
    std::string_view list = reflection::values_in(spelled.values);
    for (std::uint64_t n = 0; !list.empty(); ++n) {
        const std::string_view name = reflection::enumerator_in(reflection::take_value(list));
        if (name.empty() || type.current_name(name).empty()) continue;
        const std::uint64_t high = enum_candidate(n) << unused_bits;
        const auto extended = static_cast<std::uint64_t>(static_cast<std::int64_t>(high) >> unused_bits);
        type.enumerators.push_back({spelled.is_signed ? extended : high >> unused_bits, std::string(name)});
    }
}

} // namespace kvilt::inline KVILT_ABI::detail::codec
