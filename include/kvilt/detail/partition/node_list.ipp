// Definitions for node_list.hpp.
#pragma once

#include <kvilt/detail/core/floats.hpp>
#include <kvilt/detail/partition/node_list.hpp>

namespace kvilt::inline KVILT_ABI::partition::detail {

KVILT_DECL std::string text_of(double number) {
    char text[32];
    return {text, std::to_chars(text, text + sizeof text, number).ptr};
}

KVILT_DECL Result<void> check_node_list(const char* policy, const NodeList& nodes) {
    const auto refuse = [&](std::uint32_t number, const std::string& why) {
        return failure(Errc::invalid_option, policy, "node " + std::to_string(number) + " " + why);
    };
    if (nodes.size() > nodes_max)
        return failure(Errc::invalid_option, policy,
                       "the number of nodes is negative or exceeds " + std::to_string(nodes_max) +
                           ": each node is an engine with its own log and index, so use fewer");
    std::uint32_t number = 0;
    for (const NodeSpec& node : nodes) {
        if (detail::is_nan(node.capacity) || node.capacity < capacity_min || node.capacity > capacity_max)
            return refuse(number, "has capacity " + text_of(node.capacity) + ", which is not between " +
                                      text_of(capacity_min) + " and " + text_of(capacity_max) +
                                      ": specify its size relative to the other nodes");
        if (node.rack.size() > location_bytes_max || node.site.size() > location_bytes_max)
            return refuse(number, "has a rack or site name longer than 255 bytes: shorten it");
        for (const NodeSpec& earlier : nodes) {
            if (&earlier == &node || node.directory.empty()) break;
            if (earlier.directory == node.directory)
                return failure(Errc::invalid_option, policy,
                               "two nodes share the directory " + node.directory + ": give each node its own");
        }
        ++number;
    }
    return {};
}

KVILT_DECL void append_escaped(std::string& to, std::string_view bytes) {
    constexpr std::string_view hex = "0123456789ABCDEF";
    for (const char c : bytes) {
        const bool plain = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' ||
                           c == '.' || c == '_' || c == '~';
        const auto byte = static_cast<unsigned char>(c);
        if (plain)
            to.push_back(c);
        else
            to.append({'%', hex[byte >> 4], hex[byte & 15]});
    }
}

KVILT_DECL bool all_plain(const NodeList& nodes) {
    for (const NodeSpec& node : nodes)
        if (node.capacity != 1 || !node.rack.empty() || !node.site.empty()) return false;
    return true;
}

KVILT_DECL std::string text_of(const NodeList& nodes) {
    std::string text = "nodes/" + std::to_string(nodes.size());
    if (all_plain(nodes)) return text;
    char before = ':';
    for (const NodeSpec& node : nodes) {
        text.push_back(std::exchange(before, ','));
        text += text_of(node.capacity);
        if (node.rack.empty() && node.site.empty()) continue;
        text.push_back('@');
        append_escaped(text, node.rack);
        if (node.site.empty()) continue;
        text.push_back('@');
        append_escaped(text, node.site);
    }
    return text;
}

KVILT_DECL std::string text_unless_default(const NodeList& nodes, std::size_t count_if_none) {
    const bool usual = nodes.size() == count_if_none && all_plain(nodes);
    return usual ? "" : text_of(nodes);
}

} // namespace kvilt::inline KVILT_ABI::partition::detail
