// Encodes keys and values that are given as JSON. This is the inverse of to_json.hpp.
// See docs/formats/typed.md for the encodings.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/codec/schema_names.hpp>
#include <kvilt/detail/core/coding.hpp>

#include "json.hpp"
#include <algorithm>
#include <bit>
#include <cerrno>
#include <charconv>
#include <cmath>
#include <cstdlib>
#include <limits>

namespace tool {

using kvilt::detail::codec::SchemaNode;
using kvilt::detail::codec::SchemaPart;

// Returns true if the type is stored as raw bytes when it makes up the whole key or value.
inline bool is_bytes(const SchemaPart& type) {
    return type.type->kind == SchemaNode::Kind::string || type.type->kind == SchemaNode::Kind::user;
}

// Appends components in the encoding used for values.
struct ValueFormat {
    static void number(std::string& to, const SchemaNode& type, std::uint64_t bits) {
        to.append(reinterpret_cast<const char*>(&bits), type.bytes_min);
    }
    static void string(std::string& to, kvilt::Bytes bytes) {
        kvilt::detail::coding::append_length_prefixed(to, bytes);
    }
    static void count(std::string& to, std::uint64_t count) { kvilt::detail::coding::append_varint(to, count); }
    static void before_element(std::string&) {}
    static void end(std::string&) {}
};

// Appends components in the order-preserving encoding used for keys.
struct KeyFormat {
    static void number(std::string& to, const SchemaNode& type, std::uint64_t bits) {
        const std::uint64_t sign = std::uint64_t{1} << (8 * type.bytes_min - 1);
        if (type.kind == SchemaNode::Kind::real) {
            const std::uint64_t all = sign | (sign - 1);
            const std::uint64_t infinity = type.bytes_min == 4 ? 0x7f80'0000 : 0x7ff0'0000'0000'0000;
            if ((bits & ~sign) > infinity)
                bits = all; // NaN
            else if (bits == sign)
                bits = sign; // -0 is encoded as 0
            else
                bits = (bits & sign) != 0 ? ~bits & all : bits | sign;
        } else if (type.is_signed) {
            bits ^= sign;
        }
        for (std::size_t left = type.bytes_min; left-- > 0;) to.push_back(static_cast<char>(bits >> (8 * left)));
    }
    static void string(std::string& to, kvilt::Bytes bytes) {
        for (const char byte : bytes) {
            to.push_back(byte);
            if (byte == '\0') to.push_back('\xff');
        }
        to.append("\0\1", 2);
    }
    static void count(std::string&, std::uint64_t) {}
    static void before_element(std::string& to) { to.push_back('\1'); }
    static void end(std::string& to) { to.push_back('\0'); }
};

// Appends encoded values to `to`. On a type mismatch, returns a message that gives the location and the expected type.
template <class Format>
class JsonReader {
    using Kind = SchemaNode::Kind;
    using Refusal = std::optional<std::string>;

public:
    explicit JsonReader(std::string& to) : to_(to) {}

    Refusal read(const Json& from, const SchemaPart& type) { return part(from, type); }

private:
    static Refusal expected(const std::string& what, const Json& from) {
        const auto found = [&]() -> std::string {
            switch (from.kind) {
            case Json::Kind::null:
                return "null";
            case Json::Kind::string:
                return "a string";
            case Json::Kind::array:
                return "an array of length " + std::to_string(from.items.size());
            case Json::Kind::object:
                return "an object";
            default:
                return from.text;
            }
        };
        return "must be " + what + ", got " + found();
    }

    Refusal part(const Json& from, const SchemaPart& type) {
        const SchemaNode& node = *type.type;
        switch (node.kind) {
        case Kind::boolean:
            if (from.kind != Json::Kind::boolean) return expected("true or false", from);
            Format::number(to_, node, from.text == "true");
            return {};
        case Kind::character:
            if (from.kind != Json::Kind::string || from.text.size() != 1) return expected("a one-byte string", from);
            Format::number(to_, node, static_cast<std::uint8_t>(from.text[0]));
            return {};
        case Kind::integer:
            return integer(from, type);
        case Kind::real:
            return real(from, type);
        case Kind::duration:
        case Kind::time:
            return part(from, node.parts[0]);
        case Kind::string:
        case Kind::user:
            if (from.kind != Json::Kind::string) return expected("a string", from);
            Format::string(to_, from.text);
            return {};
        case Kind::optional:
            return optional(from, node);
        case Kind::variant:
            return variant(from, node);
        case Kind::structure:
            return structure(from, node);
        case Kind::array:
        case Kind::tuple:
            return fixed(from, node);
        default:
            return container(from, node);
        }
    }

    Refusal integer(const Json& from, const SchemaPart& type) {
        const SchemaNode& node = *type.type;
        const std::size_t unused = 64 - 8 * node.bytes_min;
        const char* const begin = from.text.data();
        const char* const end = begin + from.text.size();
        std::uint64_t bits = 0;
        bool good = from.kind == Json::Kind::number;
        const auto parse = [&](auto number, auto lowest, auto highest) {
            const auto parsed = std::from_chars(begin, end, number);
            good = good && parsed.ec == std::errc() && parsed.ptr == end && number >= lowest && number <= highest;
            bits = static_cast<std::uint64_t>(number);
        };
        if (node.is_signed)
            parse(std::int64_t{0}, std::numeric_limits<std::int64_t>::min() >> unused,
                  std::numeric_limits<std::int64_t>::max() >> unused);
        else
            parse(std::uint64_t{0}, std::uint64_t{0}, std::numeric_limits<std::uint64_t>::max() >> unused);
        if (!good) return expected(kvilt::detail::codec::type_name(type), from);
        Format::number(to_, node, bits);
        return {};
    }

    // libc++ lacks std::from_chars() for these types before version 20. The tool never leaves the "C" locale.
    template <class T>
    static bool parse_real(const std::string& text, T& number) {
        errno = 0;
        if constexpr (std::same_as<T, float>)
            number = std::strtof(text.c_str(), nullptr);
        else
            number = std::strtod(text.c_str(), nullptr);
        return errno == 0 || (number != 0 && std::isfinite(number)); // a subnormal number is not out of range
    }

    Refusal real(const Json& from, const SchemaPart& type) {
        const auto parse = [&]<class T, class Bits>(T number, Bits) -> Refusal {
            using Limits = std::numeric_limits<T>;
            if (from.kind == Json::Kind::string && from.text == "NaN")
                number = Limits::quiet_NaN();
            else if (from.kind == Json::Kind::string && from.text == "Infinity")
                number = Limits::infinity();
            else if (from.kind == Json::Kind::string && from.text == "-Infinity")
                number = -Limits::infinity();
            else if (from.kind != Json::Kind::number || !parse_real(from.text, number))
                return expected(kvilt::detail::codec::type_name(type), from);
            Format::number(to_, *type.type, std::bit_cast<Bits>(number));
            return {};
        };
        return type.type->bytes_min == 4 ? parse(float{}, std::uint32_t{}) : parse(double{}, std::uint64_t{});
    }

    Refusal optional(const Json& from, const SchemaNode& node) {
        to_.push_back(from.kind == Json::Kind::null ? '\0' : '\1');
        if (from.kind == Json::Kind::null) return {};
        if (node.parts[0].type->kind != Kind::optional) return part(from, node.parts[0]);
        if (from.kind != Json::Kind::array || from.items.size() != 1)
            return expected("null or an array of length 1", from);
        return part(from.items[0], node.parts[0]);
    }

    Refusal variant(const Json& from, const SchemaNode& node) {
        if (from.kind == Json::Kind::object && from.items.size() == 1)
            for (std::size_t n = 0; n < node.parts.size(); ++n)
                if (from.names[0] == std::to_string(n)) {
                    Format::count(to_, n);
                    return part(from.items[0], node.parts[n]);
                }
        return expected("an object such as {\"0\": ...} whose key is a variant index less than " +
                            std::to_string(node.parts.size()),
                        from);
    }

    // Accepts either an object or an array of the field values.
    Refusal structure(const Json& from, const SchemaNode& node) {
        if (from.kind == Json::Kind::array && from.items.size() == node.parts.size()) return fixed(from, node);
        if (from.kind != Json::Kind::object) return expected("an object", from);
        for (const std::string& name : from.names)
            if (std::none_of(node.parts.begin(), node.parts.end(), [&](const auto& one) { return one.name == name; }))
                return "must not have a field named " + name;
        for (const SchemaPart& member : node.parts) {
            const auto name = std::find(from.names.begin(), from.names.end(), member.name);
            if (name == from.names.end()) return "must have a field named " + std::string(member.name);
            const Json& value = from.items[static_cast<std::size_t>(name - from.names.begin())];
            if (const Refusal refusal = part(value, member)) return at("." + std::string(member.name), *refusal);
        }
        if (from.names.size() != node.parts.size()) return "must not have duplicate fields";
        return {};
    }

    Refusal fixed(const Json& from, const SchemaNode& node) {
        const std::uint64_t count = node.kind == Kind::array ? node.count : node.parts.size();
        if (from.kind != Json::Kind::array || from.items.size() != count)
            return expected("an array of length " + std::to_string(count), from);
        for (std::size_t n = 0; n < from.items.size(); ++n)
            if (const Refusal refusal = part(from.items[n], node.parts[node.kind == Kind::array ? 0 : n]))
                return at("[" + std::to_string(n) + "]", *refusal);
        return {};
    }

    // Encodes a sequence, set or map. Duplicate set elements and map keys are rejected, because decoding would fail on
    // them.
    Refusal container(const Json& from, const SchemaNode& node) {
        const bool map = node.kind == Kind::map;
        const bool object = map && node.parts[0].type->kind == Kind::string;
        if (from.kind != (object ? Json::Kind::object : Json::Kind::array))
            return expected(object ? "an object" : "an array", from);
        Format::count(to_, from.items.size());
        std::vector<std::string> keys;
        for (std::size_t n = 0; n < from.items.size(); ++n) {
            const Json& item = from.items[n];
            const std::string place = object ? "." + from.names[n] : "[" + std::to_string(n) + "]";
            const bool pair = map && !object;
            if (pair && (item.kind != Json::Kind::array || item.items.size() != 2))
                return at(place, *expected("a [key, value] pair", item));
            Format::before_element(to_);
            const std::size_t begin = to_.size();
            Refusal refusal = object ? part({.kind = Json::Kind::string, .text = from.names[n]}, node.parts[0])
                                     : part(pair ? item.items[0] : item, node.parts[0]);
            if (node.kind != Kind::sequence) keys.push_back(to_.substr(begin));
            if (!refusal && map) refusal = part(pair ? item.items[1] : item, node.parts[1]);
            if (refusal) return at(place, *refusal);
        }
        Format::end(to_);
        std::sort(keys.begin(), keys.end());
        if (std::adjacent_find(keys.begin(), keys.end()) != keys.end()) return "must not have duplicate keys";
        return {};
    }

    // Prepends a path component to an error message, which starts either with "must" or with the rest of the path.
    static std::string at(const std::string& place, const std::string& refusal) {
        return refusal.starts_with("must") ? place + " " + refusal : place + refusal;
    }

    std::string& to_;
};

} // namespace tool
