// The expected reply type of each command, and parsers for structured replies. Everything that a server sends is
// validated here before the client acts on it.
#pragma once

#include <kvilt/detail/remote/endpoint.hpp>
#include <kvilt/detail/remote/redis/reply.hpp>
#include <kvilt/detail/remote/redis/request.hpp>

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::redis::detail {

// The form of a successful reply to a command.
enum class ReplyType : std::uint8_t {
    ok,          // SET
    ok_or_nil,   // SET NX
    value,       // GET: a string or nil
    flag,        // DEL and EXISTS of one key, and the compare-and-set script: 0 or 1
    one,         // the batch script: 1
    count,       // WAIT
    two_counts,  // WAITAOF
    ttl,         // PTTL: milliseconds, -1 for no TTL, or -2 for an absent key
    names,       // CLUSTER GETKEYSINSLOT: an array of strings
    page_of_scan // SCAN: a cursor and an array of strings
};

// Returns whether `reply` is a successful reply of this type.
inline bool has_type(const Reply& reply, ReplyType type) noexcept {
    using enum Reply::Type;
    const auto is_count = [](const Reply& one) { return one.type == integer && one.integer >= 0; };
    const auto has_names = [](const Reply& one) {
        const auto is_text = [](const Reply& name) { return name.type == text; };
        return one.type == array && std::all_of(one.elements.begin(), one.elements.end(), is_text);
    };
    const bool is_ok = reply.type == status && reply.text == "OK";
    const bool is_pair = reply.type == array && reply.elements.size() == 2;
    switch (type) {
    case ReplyType::ok:
        return is_ok;
    case ReplyType::ok_or_nil:
        return is_ok || reply.type == nil;
    case ReplyType::value:
        return reply.type == text || reply.type == nil;
    case ReplyType::flag:
        return is_count(reply) && reply.integer <= 1;
    case ReplyType::one:
        return is_count(reply) && reply.integer == 1;
    case ReplyType::count:
        return is_count(reply);
    case ReplyType::two_counts:
        return is_pair && is_count(reply.elements[0]) && is_count(reply.elements[1]);
    case ReplyType::ttl:
        return reply.type == integer && reply.integer >= -2;
    case ReplyType::names:
        return has_names(reply);
    case ReplyType::page_of_scan:
        return is_pair && reply.elements[0].type == text && has_names(reply.elements[1]);
    }
    return false;
}

// Returns the address that a server has announced, or std::nullopt if it is invalid. An empty host means the host of
// the announcing server.
inline std::optional<Endpoint> announced_endpoint(Bytes host, std::int64_t port) {
    constexpr std::size_t host_bytes_max = 255; // the DNS limit
    if (port < 1 || port > 65'535 || host.size() > host_bytes_max || host.find('\0') != Bytes::npos)
        return std::nullopt;
    return Endpoint{std::string(host == "?" ? Bytes() : host), std::to_string(port)};
}

// Returns the target of "MOVED 3999 127.0.0.1:6381" or "ASK 3999 127.0.0.1:6381", or nothing if it is malformed.
inline std::optional<Endpoint> parse_redirection(const Reply& reply) {
    const Endpoint target = Endpoint::split(Bytes(reply.text).substr(reply.text.rfind(' ') + 1));
    std::int64_t port = 0;
    const char* const end = target.port.data() + target.port.size();
    if (std::from_chars(target.port.data(), end, port).ptr != end) return std::nullopt;
    return announced_endpoint(target.host, port);
}

// One entry of the reply to CLUSTER SLOTS.
struct SlotRange {
    struct Node {
        Endpoint endpoint{};
        std::string id{}; // empty if a proxy omits it
    };
    std::size_t first = 0;
    std::size_t last = 0;      // inclusive, and less than `slot_count`
    std::vector<Node> nodes{}; // the primary, then its replicas; never empty
};

// Parses the reply to CLUSTER SLOTS. Returns nothing if it is malformed or assigns a slot twice.
inline std::optional<std::vector<SlotRange>> parse_slots(const Reply& reply) {
    using enum Reply::Type;
    constexpr std::size_t nodes_max = 64; // per range; far more replicas than a primary can feed
    const auto is_slot = [](const Reply& one) {
        return one.type == integer && one.integer >= 0 && one.integer < static_cast<std::int64_t>(slot_count);
    };
    if (reply.type != array) return std::nullopt;
    std::vector<SlotRange> ranges;
    std::vector<bool> assigned(slot_count);
    for (const Reply& entry : reply.elements) {
        const std::vector<Reply>& parts = entry.elements;
        if (parts.size() < 3 || !is_slot(parts[0]) || !is_slot(parts[1]) || parts[0].integer > parts[1].integer)
            return std::nullopt;
        SlotRange range{static_cast<std::size_t>(parts[0].integer), static_cast<std::size_t>(parts[1].integer), {}};
        for (std::size_t slot = range.first; slot <= range.last; ++slot) {
            if (assigned[slot]) return std::nullopt;
            assigned[slot] = true;
        }
        for (std::size_t n = 2; n < parts.size() && range.nodes.size() < nodes_max; ++n) {
            const std::vector<Reply>& node = parts[n].elements;
            if (node.size() < 2 || (node[0].type != text && node[0].type != nil) || node[1].type != integer)
                return std::nullopt;
            auto endpoint = announced_endpoint(node[0].text, node[1].integer);
            if (!endpoint && n == 2) return std::nullopt;
            // A replica announces port 0 until its address is known.
            if (endpoint) range.nodes.push_back({std::move(*endpoint), node.size() > 2 ? node[2].text : ""});
        }
        ranges.push_back(std::move(range));
    }
    return ranges;
}

// Returns the node IDs in the reply to CLUSTER NODES: the first word of each line.
inline std::vector<std::string> parse_node_ids(const Reply& reply) {
    constexpr std::size_t id_bytes = 40;
    std::vector<std::string> ids;
    for (Bytes rest = reply.type == Reply::Type::text ? Bytes(reply.text) : Bytes(); !rest.empty();) {
        const Bytes line = rest.substr(0, rest.find('\n'));
        if (line.find(' ') == id_bytes) ids.emplace_back(line.substr(0, id_bytes));
        rest.remove_prefix(std::min(rest.size(), line.size() + 1));
    }
    return ids;
}

// Returns the value of the field `name`, or an empty view if there is no such field. The result points into `reply`.
// Accepts replies to INFO ("name:value" lines) and to HELLO or CONFIG GET (an array of alternating names and values).
inline Bytes field_of(const Reply& reply, Bytes name) noexcept {
    for (std::size_t n = 0; n + 1 < reply.elements.size(); n += 2)
        if (reply.elements[n].text == name) return reply.elements[n + 1].text;
    for (Bytes rest = reply.type == Reply::Type::text ? Bytes(reply.text) : Bytes(); !rest.empty();) {
        const Bytes line = rest.substr(0, rest.find("\r\n"));
        if (line.starts_with(name) && line.substr(name.size()).starts_with(':')) return line.substr(name.size() + 1);
        rest.remove_prefix(std::min(rest.size(), line.size() + 2));
    }
    return {};
}

} // namespace kvilt::inline KVILT_ABI::remote::redis::detail
