// Describes the types in a schema for error messages, using their C++ names.
#pragma once

#include <kvilt/detail/codec/schema_tree.hpp>

#include <string>

namespace kvilt::inline KVILT_ABI::detail::codec {

// Returns, for example, "a string" or "an int32_t".
inline std::string type_name(const SchemaPart& part) {
    const SchemaNode& type = *part.type;
    const auto of = [](const char* what, std::uint64_t count) { return what + std::to_string(count); };
    switch (type.kind) {
    case SchemaNode::Kind::boolean:
        return "a bool";
    case SchemaNode::Kind::character:
        return "a char";
    case SchemaNode::Kind::integer: {
        const std::string name = of(type.is_signed ? "int" : "uint", 8 * type.bytes_min) + "_t";
        return (part.text.starts_with("enum ") ? "an enum of " : type.is_signed ? "an " : "a ") + name;
    }
    case SchemaNode::Kind::real:
        return type.bytes_min == 4 ? "a float" : "a double";
    case SchemaNode::Kind::duration:
        return "a duration";
    case SchemaNode::Kind::time:
        return "a time point";
    case SchemaNode::Kind::string:
        return "a string";
    case SchemaNode::Kind::user:
        return "a type with the codec `" + std::string(part.text) + "`";
    case SchemaNode::Kind::optional:
        return "an optional";
    case SchemaNode::Kind::sequence:
        return "a sequence";
    case SchemaNode::Kind::set:
        return "a set";
    case SchemaNode::Kind::map:
        return "a map";
    case SchemaNode::Kind::variant:
        return "a variant";
    case SchemaNode::Kind::array:
        return of("an array of ", type.count);
    case SchemaNode::Kind::tuple:
        return of("a tuple of ", type.parts.size());
    case SchemaNode::Kind::structure:
        return "a struct";
    }
    return {};
}

} // namespace kvilt::inline KVILT_ABI::detail::codec
