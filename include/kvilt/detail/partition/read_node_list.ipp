// Definitions for read_node_list.hpp.
#pragma once

#include <kvilt/detail/partition/read_node_list.hpp>

#include <cstdlib>

namespace kvilt::inline KVILT_ABI::partition::detail {

// Removes a positive number from the start of `text`. libc++ lacks std::from_chars() for doubles before version 20, and
// strtod() takes its decimal point from the locale, so the point is moved into the exponent.
inline double take_double(std::string_view& text) {
    const std::string_view number = text.substr(0, text.find_first_not_of("0123456789.e+-"));
    text.remove_prefix(number.size());
    std::string digits(number.substr(0, number.find('e')));
    long long exponent = std::strtol(
        std::string(number.substr(std::min(digits.size() + 1, number.size()))).substr(0, 4).c_str(), nullptr, 10);
    if (const std::size_t point = digits.find('.'); point != digits.npos) {
        digits.erase(point, 1);
        exponent -= static_cast<long long>(digits.size() - point);
    }
    return std::strtod((digits + "e" + std::to_string(exponent)).c_str(), nullptr);
}

KVILT_DECL std::optional<NodeList> read_node_list(std::string_view text) {
    constexpr std::string_view prefix = "nodes/";
    if (!text.starts_with(prefix)) return {};
    std::string_view rest = text.substr(prefix.size());
    const auto take_name = [&] { // a rack or site, after an @
        std::string name;
        if (!rest.starts_with('@')) return name;
        for (rest.remove_prefix(1); !rest.empty() && rest.front() != '@' && rest.front() != ','; rest.remove_prefix(1))
            if (rest.front() == '%' && rest.size() >= 3) {
                unsigned byte = 0;
                std::from_chars(rest.data() + 1, rest.data() + 3, byte, 16);
                name.push_back(static_cast<char>(byte));
                rest.remove_prefix(2);
            } else {
                name.push_back(rest.front());
            }
        return name;
    };
    std::size_t count = 0;
    const char* const end = std::from_chars(rest.data(), rest.data() + rest.size(), count).ptr;
    rest.remove_prefix(static_cast<std::size_t>(end - rest.data()));
    std::vector<NodeSpec> nodes(std::min(count, nodes_max));
    for (NodeSpec& node : nodes) {
        if (rest.empty()) break; // no per-node options
        rest.remove_prefix(1);
        node.capacity = take_double(rest);
        node.rack = take_name();
        node.site = take_name();
    }
    NodeList list(std::move(nodes));
    if (text_of(list) != text) return {};
    return list;
}

} // namespace kvilt::inline KVILT_ABI::partition::detail
