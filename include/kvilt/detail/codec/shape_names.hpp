// Names the types of a shape in error messages, as a C++ programmer does.
#pragma once

#include <kvilt/detail/codec/shape_tree.hpp>

#include <string>

namespace kvilt::typed {

// For example "a string" or "an int32_t".
inline std::string type_name(const ShapePart& part) {
    const ShapeNode& type = *part.type;
    const auto of = [](const char* what, std::uint64_t count) { return what + std::to_string(count); };
    switch (type.kind) {
    case ShapeNode::Kind::boolean:
        return "a bool";
    case ShapeNode::Kind::character:
        return "a char";
    case ShapeNode::Kind::integer: {
        const std::string name = of(type.is_signed ? "int" : "uint", 8 * type.bytes_min) + "_t";
        return (part.text.starts_with("enum ") ? "an enum of " : type.is_signed ? "an " : "a ") + name;
    }
    case ShapeNode::Kind::real:
        return type.bytes_min == 4 ? "a float" : "a double";
    case ShapeNode::Kind::duration:
        return "a duration";
    case ShapeNode::Kind::time:
        return "a point in time";
    case ShapeNode::Kind::string:
        return "a string";
    case ShapeNode::Kind::user:
        return "a type with the codec `" + std::string(part.text) + "`";
    case ShapeNode::Kind::optional:
        return "an optional";
    case ShapeNode::Kind::sequence:
        return "a sequence";
    case ShapeNode::Kind::set:
        return "a set";
    case ShapeNode::Kind::map:
        return "a map";
    case ShapeNode::Kind::variant:
        return "a variant";
    case ShapeNode::Kind::array:
        return of("an array of ", type.count);
    case ShapeNode::Kind::tuple:
        return of("a tuple of ", type.parts.size());
    case ShapeNode::Kind::structure:
        return "a struct";
    }
    return {};
}

} // namespace kvilt::typed
