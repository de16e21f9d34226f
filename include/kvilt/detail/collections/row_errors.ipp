// Formats a row's key for an error message.
#pragma once

#include <kvilt/detail/codec/key_parts.hpp>
#include <kvilt/detail/codec/schema_tree.hpp>
#include <kvilt/detail/collections/row_errors.hpp>
#include <kvilt/detail/core/coding.hpp>

#include <algorithm>
#include <string>

namespace kvilt::inline KVILT_ABI::detail::collections {

// Reads one key field and appends it as text. Returns false unless it is an integer or a short printable string.
inline bool append_key_text(std::string& to, coding::Reader& from, const codec::SchemaNode& type) {
    if (type.kind == codec::SchemaNode::Kind::string) {
        constexpr std::size_t text_bytes_max = 100;
        std::string text;
        const auto is_control = [](char c) { return static_cast<unsigned char>(c) < ' ' || c == '\x7f'; };
        if (!codec::read_escaped(from, text) || text.size() > text_bytes_max ||
            std::any_of(text.begin(), text.end(), is_control))
            return false;
        to.append("\"").append(text).append("\"");
        return true;
    }
    if (type.kind != codec::SchemaNode::Kind::integer) return false;
    std::uint64_t sorted = 0;
    for (const char byte : from.bytes(type.bytes_min)) sorted = sorted << 8 | static_cast<unsigned char>(byte);
    if (type.is_signed)
        to += std::to_string(static_cast<std::int64_t>(sorted - (std::uint64_t{1} << (8 * type.bytes_min - 1))));
    else
        to += std::to_string(sorted);
    return from.ok();
}

// Returns text such as ` (customer "bob", id 7)`, or nothing if the key cannot be printed.
inline std::string key_text(const CatalogueEntry& collection, Bytes row) {
    std::string terminated; // a map stores a string key as it is
    if (collection.key == "string") codec::append_escaped(terminated, row);
    coding::Reader from(terminated.empty() ? row : Bytes(terminated));
    const auto shape =
        codec::SchemaTree::parse(collection.kind == "map" ? "{key:" + collection.key + ",}" : collection.key);
    if (!shape) return {};
    std::string text;
    for (const codec::SchemaPart& member : shape->root().type->parts) {
        text.append(text.empty() ? " (" : ", ").append(member.name).append(" ");
        if (!append_key_text(text, from, *member.type)) return {};
    }
    return text + ')';
}

KVILT_DECL std::unexpected<Error> failed_conversion(const CatalogueEntry& collection, Bytes row, Error error) {
    error.subject = "a row" + key_text(collection, row) + " of " + collection.name +
                    (error.subject.empty() ? "" : ": ") + error.subject;
    return std::unexpected(std::move(error));
}

// Returns text such as `album, number`.
inline std::string field_list(const std::string& fields) {
    std::string names;
    if (const auto shape = codec::SchemaTree::parse(fields))
        for (const codec::SchemaPart& member : shape->root().type->parts)
            names.append(names.empty() ? "" : ", ").append(IndexedName(member.name).field);
    return names;
}

KVILT_DECL std::string constraint_name(const CatalogueEntry& table, const std::string& fields) {
    return table.name + '(' + field_list(fields) + ')';
}

KVILT_DECL std::unexpected<Error> duplicate_key(const CatalogueEntry& table, Bytes row) {
    auto violation = failure(Errc::exists, "insert",
                             "table " + table.name + ": another row" + key_text(table, row) +
                                 " has the same primary key; call put() to replace it");
    violation.error().constraint = constraint_name(table, table.key);
    return violation;
}

KVILT_DECL std::unexpected<Error> unique_violation(const CatalogueEntry& table, const CatalogueIndex& index,
                                                   Bytes row) {
    auto violation = failure(Errc::exists, "write row",
                             "table " + table.name + ": another row" + key_text(table, row) + " has the same " +
                                 field_list(index.members) + ", which has a unique index");
    violation.error().constraint = constraint_name(table, index.members);
    return violation;
}

} // namespace kvilt::inline KVILT_ABI::detail::collections
