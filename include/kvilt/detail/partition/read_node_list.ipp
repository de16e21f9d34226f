// Definitions for read_node_list.hpp.
#pragma once

#include <kvilt/detail/partition/read_node_list.hpp>

namespace kvilt::partition::detail {

KVILT_DECL std::optional<NodeList> read_node_list(std::string_view text) {
    constexpr std::string_view prefix = "nodes/";
    if (!text.starts_with(prefix)) return {};
    std::string_view rest = text.substr(prefix.size());
    const auto take = [&](auto& to, auto... base) {
        const auto parsed = std::from_chars(rest.data(), rest.data() + rest.size(), to, base...);
        rest.remove_prefix(static_cast<std::size_t>(parsed.ptr - rest.data()));
    };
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
    take(count, 10);
    std::vector<NodeSpec> nodes(std::min(count, nodes_max));
    for (NodeSpec& node : nodes) {
        if (rest.empty()) break; // no per-node options
        rest.remove_prefix(1);
        take(node.capacity);
        node.rack = take_name();
        node.site = take_name();
    }
    NodeList list(std::move(nodes));
    if (text_of(list) != text) return {};
    return list;
}

} // namespace kvilt::partition::detail
