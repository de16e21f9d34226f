// Recognizes the built-in codecs that a schema describes as structs or as custom codecs.
// See docs/formats/typed.md.
#pragma once

#include <kvilt/codec/case_insensitive.hpp>
#include <kvilt/codec/descending.hpp>
#include <kvilt/codec/path.hpp>
#include <kvilt/detail/codec/schema_tree.hpp>

#include <set>

namespace tool {

namespace codec = kvilt::detail::codec;
using codec::SchemaNode;
using codec::SchemaPart;
using codec::SchemaTree;

inline constexpr std::string_view case_insensitive_schema = "user(kvilt case-insensitive)";
inline constexpr std::string_view path_schema = "user(kvilt path)";

// Returns true if the type is stored as raw bytes when it makes up the whole key or value.
inline bool is_bytes(const SchemaPart& type) {
    return type.type->kind == SchemaNode::Kind::string || type.type->kind == SchemaNode::Kind::user;
}

// Returns the schema of T if `type` is the key type Descending<T>.
inline std::optional<SchemaTree> inside_descending(const SchemaPart& type) {
    constexpr std::string_view start = "user(kvilt descending ";
    if (!type.text.starts_with(start)) return {};
    auto inner = SchemaTree::parse(std::string(type.text.substr(start.size(), type.text.size() - start.size() - 1)));
    if (!inner) return {};
    return std::move(*inner);
}

inline bool is_local_time(const SchemaPart& type) {
    return type.text.starts_with("{local_time:duration(") && type.type->parts.size() == 1;
}

// The parts of a calendar type, all of which have a month.
struct DateParts {
    bool has_year;
    bool has_day;
    const char* example;

    // Makes a whole date of such text, so that it can be validated. 2000 is a leap year.
    std::string completed(const std::string& text) const {
        if (has_year) return has_day ? text : text + "-01";
        return text.starts_with('-') ? "2000" + text.substr(1) : "";
    }
};

inline std::optional<DateParts> date_parts(const SchemaPart& type) {
    if (type.text == "{year_month_day:(i16,u8,u8,),}") return DateParts{true, true, "2027-01-31"};
    if (type.text == "{year_month:(i16,u8,),}") return DateParts{true, false, "2027-01"};
    if (type.text == "{month_day:(u8,u8,),}") return DateParts{false, true, "--01-31"};
    return {};
}

inline void add_inner_types(std::set<const SchemaNode*>& to, const SchemaNode& type) {
    for (const SchemaPart& part : type.parts)
        if (to.insert(part.type).second) add_inner_types(to, *part.type);
}

inline bool is_recursive(const SchemaPart& type) {
    std::set<const SchemaNode*> inner;
    if (type.text.contains('^')) add_inner_types(inner, *type.type);
    return inner.contains(type.type);
}

// Returns nullptr unless `type` is a struct with this field.
inline const SchemaPart* field_of(const SchemaPart& type, std::string_view name) {
    if (type.type->kind == SchemaNode::Kind::structure)
        for (const SchemaPart& field : type.type->parts)
            if (field.name == name) return &field;
    return nullptr;
}

} // namespace tool
