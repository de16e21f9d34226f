// Validates node lists for all partition policies, and writes them as text for a layout.
#pragma once

#include <kvilt/core/node_id.hpp>
#include <kvilt/core/result.hpp>

#include <charconv>
#include <string>
#include <string_view>

namespace kvilt::partition::detail {

// Capacities are relative to each other. Within these bounds their sums stay finite and exact enough.
inline constexpr double capacity_min = 1e-9;
inline constexpr double capacity_max = 1e9;
inline constexpr std::size_t location_bytes_max = 255; // for the name of a rack or site, which the layout stores

inline std::string text_of(double number) {
    char text[32];
    return {text, std::to_chars(text, text + sizeof text, number).ptr};
}

// `policy` must be a string literal. An empty list is always valid.
inline Result<void> check_node_list(const char* policy, const NodeList& nodes) {
    const auto refuse = [&](std::uint32_t number, const std::string& why) {
        return failure(Errc::invalid_option, policy, "node " + std::to_string(number) + " " + why);
    };
    if (nodes.size() > nodes_max)
        return failure(Errc::invalid_option, policy,
                       "the number of nodes is negative or more than " + std::to_string(nodes_max) +
                           ": each node is an engine with its own log and index, so use fewer");
    std::uint32_t number = 0;
    for (const NodeSpec& node : nodes) {
        if (!(node.capacity >= capacity_min && node.capacity <= capacity_max)) // also refuses NaN
            return refuse(number, "has capacity " + text_of(node.capacity) + ", but must have one from " +
                                      text_of(capacity_min) + " to " + text_of(capacity_max) +
                                      ": state its size relative to the others'");
        if (node.rack.size() > location_bytes_max || node.site.size() > location_bytes_max)
            return refuse(number, "is in a rack or site whose name is longer than 255 bytes: shorten it");
        for (const NodeSpec& earlier : nodes) {
            if (&earlier == &node || node.directory.empty()) break;
            if (earlier.directory == node.directory)
                return failure(Errc::invalid_option, policy,
                               "two nodes have the directory " + node.directory + ": give each its own");
        }
        ++number;
    }
    return {};
}

// Escapes all bytes as %XX, except letters, digits and -._~.
inline void append_escaped(std::string& to, std::string_view bytes) {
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

inline bool all_plain(const NodeList& nodes) {
    for (const NodeSpec& node : nodes)
        if (node.capacity != 1 || !node.rack.empty() || !node.site.empty()) return false;
    return true;
}

// "nodes/3", or "nodes/3:1,2@rack@site,0.5@@site" if a node has options. Directories are left out, because they may
// change.
inline std::string text_of(const NodeList& nodes) {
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

// Returns an empty text for the default nodes of an empty list, so that old layouts, written before there were node
// lists, still match.
inline std::string text_unless_default(const NodeList& nodes, std::size_t count_if_none) {
    const bool usual = nodes.size() == count_if_none && all_plain(nodes);
    return usual ? "" : text_of(nodes);
}

} // namespace kvilt::partition::detail
