// Formats a row's key for a unique index violation.
#pragma once

#include <kvilt/detail/codec/key_parts.hpp>
#include <kvilt/detail/codec/schema_tree.hpp>
#include <kvilt/detail/collections/unique_violation.hpp>
#include <kvilt/detail/core/coding.hpp>

#include <algorithm>
#include <string>

namespace kvilt::collections {

// Reads one key field and appends it as text. Returns false unless it is an integer or a short printable string.
inline bool append_key_text(std::string& to, coding::Reader& from, const typed::SchemaNode& type) {
    if (type.kind == typed::SchemaNode::Kind::string) {
        constexpr std::size_t text_bytes_max = 100;
        std::string text;
        const auto is_control = [](char c) { return static_cast<unsigned char>(c) < ' ' || c == '\x7f'; };
        if (!typed::read_escaped(from, text) || text.size() > text_bytes_max ||
            std::any_of(text.begin(), text.end(), is_control))
            return false;
        to.append("\"").append(text).append("\"");
        return true;
    }
    if (type.kind != typed::SchemaNode::Kind::integer) return false;
    std::uint64_t sorted = 0;
    for (const char byte : from.bytes(type.bytes_min)) sorted = sorted << 8 | static_cast<unsigned char>(byte);
    if (type.is_signed)
        to += std::to_string(static_cast<std::int64_t>(sorted - (std::uint64_t{1} << (8 * type.bytes_min - 1))));
    else
        to += std::to_string(sorted);
    return from.ok();
}

KVILT_DECL std::unexpected<Error> unique_violation(const CatalogueEntry& table, const CatalogueIndex& index,
                                                   Bytes row) {
    std::string members;
    if (const auto shape = typed::SchemaTree::parse(index.members))
        for (const typed::SchemaPart& member : shape->root().type->parts)
            members.append(members.empty() ? "" : ", ").append(IndexedName(member.name).field);

    std::string key;
    bool has_text = true;
    coding::Reader from(row);
    if (const auto shape = typed::SchemaTree::parse(table.key))
        for (const typed::SchemaPart& member : shape->root().type->parts) {
            key.append(key.empty() ? "" : ", ").append(member.name).append(" ");
            has_text = has_text && append_key_text(key, from, *member.type);
        }
    return failure(Errc::exists, "write row",
                   "table " + table.name + ": another row" + (has_text ? " (" + key + ")" : "") + " has the same " +
                       members + ", which has a unique index");
}

} // namespace kvilt::collections
