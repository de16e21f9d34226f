// Encodes commands in RESP, the Redis protocol.
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/detail/remote/namespaces.hpp>
#include <kvilt/partition/redis_slots.hpp>

#include <charconv>
#include <cstdint>
#include <optional>
#include <string>

namespace kvilt::inline KVILT_ABI::remote::redis::detail {

inline constexpr std::size_t slot_count = partition::RedisSlots::slots;

inline std::size_t slot_of(Bytes name) noexcept {
    return partition::detail::crc16(partition::detail::hash_tag(name)) % slot_count;
}

// Returns a key's name in Redis. Redis keeps keys with the same hash tag together, so a table row uses its partition
// key as the tag. Closing braces are escaped, because they would end the tag early. The tag is never empty, because it
// includes the table's number.
inline std::string name_of(Bytes prefix, Bytes key) {
    std::string name(prefix);
    const Bytes placed = placed_part(key);
    if (placed.size() == key.size()) return name.append(key); // not a table row
    name.append(table_marker).push_back('{');
    for (const char byte : placed.substr(table_marker.size())) {
        if (byte == '}' || byte == '\\') name.push_back('\\');
        name.push_back(byte == '}' ? ')' : byte);
    }
    return name.append("}").append(key.substr(placed.size()));
}

// The inverse of name_of(). Returns std::nullopt if the name belongs to another store.
inline std::optional<std::string> key_of(Bytes prefix, Bytes name) {
    if (!name.starts_with(prefix)) return std::nullopt;
    name.remove_prefix(prefix.size());
    if (!name.starts_with(table_marker) || !name.substr(table_marker.size()).starts_with('{')) return std::string(name);
    std::string key(table_marker);
    std::size_t at = table_marker.size() + 1;
    for (; at < name.size() && name[at] != '}'; ++at) {
        const bool escaped = name[at] == '\\' && at + 1 < name.size();
        if (escaped) ++at;
        key.push_back(escaped && name[at] == ')' ? '}' : name[at]);
    }
    return key.append(name.substr(std::min(at + 1, name.size())));
}

// Appends a command to a buffer. `arguments` is the number of arguments, including the command name.
class CommandWriter {
public:
    CommandWriter(std::string& to, std::size_t arguments) : to_(to) { add_number('*', arguments); }

    CommandWriter& add(Bytes argument) {
        add_number('$', argument.size());
        to_.append(argument).append("\r\n");
        return *this;
    }
    CommandWriter& add(std::uint64_t argument) {
        char digits[20];
        return add(
            Bytes(digits, static_cast<std::size_t>(std::to_chars(digits, std::end(digits), argument).ptr - digits)));
    }

    // Returns the slot of the key.
    std::size_t add_key(Bytes prefix, Bytes key) {
        if (is_row_key(key)) [[unlikely]] {
            const std::string name = name_of(prefix, key);
            add(name);
            return slot_of(name);
        }
        add_number('$', prefix.size() + key.size());
        const std::size_t begin = to_.size();
        to_.append(prefix).append(key);
        const std::size_t slot = slot_of(Bytes(to_).substr(begin));
        to_.append("\r\n");
        return slot;
    }

private:
    void add_number(char kind, std::size_t number) {
        char line[24] = {kind};
        char* end = std::to_chars(line + 1, std::end(line) - 2, number).ptr;
        *end++ = '\r';
        *end++ = '\n';
        to_.append(line, end);
    }

    std::string& to_;
};

} // namespace kvilt::inline KVILT_ABI::remote::redis::detail
