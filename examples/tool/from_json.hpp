// Encodes keys and values that are given as JSON. This is the inverse of to_json.hpp.
// See docs/formats/typed.md for the encodings.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/codec/schema_names.hpp>
#include <kvilt/detail/core/coding.hpp>

#include "iso8601.hpp"
#include "json.hpp"
#include "schemas.hpp"
#include <algorithm>
#include <bit>
#include <cerrno>
#include <charconv>
#include <cmath>
#include <cstdlib>
#include <limits>
#include <set>

namespace tool {

// Input that fits its schema, but that the application might misread, because several C++ types share that schema.
struct Doubt {
    enum class Kind : std::uint8_t {
        weekday_zero, // std::chrono::weekday turns it into 7, which is another key
        custom_codec,
        similar_keys // they are duplicates in a set or map of CaseInsensitive, paths or floating-point numbers
    };

    Kind kind;
    const SchemaNode* type;
    std::string bytes{};

    auto operator<=>(const Doubt&) const = default;
};
using Doubts = std::set<Doubt>;

// Prepends a path component to an error message, which starts either with "must" or with the rest of the path.
inline std::string located(const std::string& place, const std::string& refusal) {
    return refusal.starts_with("must") ? place + " " + refusal : place + refusal;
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
    static void string(std::string& to, kvilt::Bytes bytes) { codec::append_escaped(to, bytes); }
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
    explicit JsonReader(std::string& to, Doubts* doubts = nullptr) : to_(to), doubts_(doubts) {}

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
            return time(from, node, iso8601::Form::duration);
        case Kind::time:
            return time(from, node, iso8601::Form::utc);
        case Kind::string:
        case Kind::user:
            return string(from, type);
        case Kind::optional:
            return optional(from, node);
        case Kind::variant:
            return variant(from, node);
        case Kind::structure:
            return structure(from, type);
        case Kind::array:
        case Kind::tuple:
            return fixed(from, node);
        default:
            return container(from, node);
        }
    }

    Refusal string(const Json& from, const SchemaPart& type) {
        std::string bytes;
        if (const auto inner = inside_descending(type)) {
            Doubts found;
            JsonReader ascending(bytes, &found);
            ascending.levels_ = levels_ + 1;
            if (levels_ > codec::value_levels_max) return "must not be nested so deeply";
            if (Refusal refusal = ascending.read(from, inner->root())) return refusal;
            for (const Doubt& one : found) doubt({one.kind, type.type, one.bytes}); // `inner` is about to be destroyed
            codec::invert_from(bytes, 0);
        } else if (from.kind != Json::Kind::string) {
            return expected("a string", from);
        } else if (type.text == case_insensitive_schema || folds_) {
            kvilt::KeyCodec<kvilt::CaseInsensitive>::append(bytes, from.text);
            const auto are_slashes = [](char a, char b) { return a == '/' && b == '/'; };
            if (folds_) bytes.erase(std::unique(bytes.begin(), bytes.end(), are_slashes), bytes.end());
        } else if (type.text == path_schema) {
            if (!codec::PathAsString::is_valid(from.text)) return "must be a path in UTF-8, with / as the separator";
            kvilt::KeyCodec<std::filesystem::path>::append(bytes,
                                                           codec::PathAsString::from_stored(std::string(from.text)));
        } else {
            bytes = from.text;
            if (type.type->kind == Kind::user) doubt({Doubt::Kind::custom_codec, type.type, bytes});
        }
        Format::string(to_, bytes);
        return {};
    }

    // Also accepts a bare tick count, which is what kvilt 0.34 and earlier printed.
    Refusal time(const Json& from, const SchemaNode& node, iso8601::Form form) {
        const SchemaPart& count = node.parts[0];
        if (from.kind == Json::Kind::number) return part(from, count);
        if (from.find("ticks") != nullptr && from.items.size() == 1) return part(from.items[0], count);
        const std::string example = form == iso8601::Form::duration ? "a duration such as P1DT2H30M"
                                    : form == iso8601::Form::utc    ? "a time such as 2027-01-31T09:30:00Z"
                                                                    : "a local time such as 2027-01-31T09:30:00";
        if (from.kind != Json::Kind::string) return expected(example, from);
        const auto ticks = iso8601::parse(from.text, iso8601::Period(count.name), form);
        if (!ticks) return "must be " + example + ", got " + from.text;
        if (!part({.kind = Json::Kind::number, .text = *ticks}, count)) return {};
        return "must be a whole number of ticks of " + std::string(count.name) + " s that fits " +
               codec::type_name(count) + ", got " + from.text;
    }

    Refusal date(const Json& from, const SchemaNode& node, const DateParts& has) {
        const std::string text = has.completed(from.text);
        iso8601::Scanner scanner(text);
        const std::chrono::year_month_day found = scanner.date();
        if (!scanner.done()) return std::string("must be a date such as ") + has.example + ", got " + from.text;
        const unsigned numbers[] = {static_cast<unsigned>(int{found.year()}), unsigned{found.month()},
                                    unsigned{found.day()}};
        std::size_t next = has.has_year ? 0 : 1;
        for (const SchemaPart& number : node.parts[0].type->parts) Format::number(to_, *number.type, numbers[next++]);
        return {};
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
        if (!good) return expected(codec::type_name(type), from);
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
        const auto parse = [&]<class T, class Bits>(T number, Bits bits) -> Refusal {
            using Limits = std::numeric_limits<T>;
            const char* const end = from.text.data() + from.text.size();
            if (from.kind == Json::Kind::string && from.text == "NaN")
                number = Limits::quiet_NaN();
            else if (from.text.starts_with("NaN:") && std::from_chars(from.text.data() + 4, end, bits, 16).ptr == end &&
                     std::isnan(std::bit_cast<T>(bits)))
                number = std::bit_cast<T>(bits);
            else if (from.kind == Json::Kind::string && from.text == "Infinity")
                number = Limits::infinity();
            else if (from.kind == Json::Kind::string && from.text == "-Infinity")
                number = -Limits::infinity();
            else if (from.kind != Json::Kind::number || !parse_real(from.text, number))
                return expected(codec::type_name(type), from);
            has_nan_ |= std::isnan(number);
            Format::number(to_, *type.type, folds_ && number == 0 ? 0 : std::bit_cast<Bits>(number));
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

    Refusal structure(const Json& from, const SchemaPart& type) {
        const SchemaNode& node = *type.type;
        if (is_local_time(type) && from.find("local_time") == nullptr)
            return time(from, *node.parts[0].type, iso8601::Form::local);
        if (const auto has = date_parts(type); has && from.kind == Json::Kind::string) return date(from, node, *has);
        const std::size_t outer = levels_;
        if (is_recursive(type) && ++levels_ > codec::value_levels_max) return "must not be nested so deeply";
        Refusal refusal = fields(from, node);
        levels_ = outer;
        if (type.text == "{weekday:u8,}" && to_.ends_with('\0')) doubt({Doubt::Kind::weekday_zero, &node});
        return refusal;
    }

    // Accepts either an object or an array of the field values.
    Refusal fields(const Json& from, const SchemaNode& node) {
        if (from.kind == Json::Kind::array && from.items.size() == node.parts.size()) return fixed(from, node);
        if (from.kind != Json::Kind::object) return expected("an object", from);
        for (const std::string& name : from.names)
            if (std::none_of(node.parts.begin(), node.parts.end(), [&](const auto& one) { return one.name == name; }))
                return "must not have a field named " + name;
        for (const SchemaPart& member : node.parts) {
            const auto name = std::find(from.names.begin(), from.names.end(), member.name);
            if (name == from.names.end()) return "must have a field named " + std::string(member.name);
            const Json& value = from.items[static_cast<std::size_t>(name - from.names.begin())];
            if (const Refusal refusal = part(value, member)) return located("." + std::string(member.name), *refusal);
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
                return located("[" + std::to_string(n) + "]", *refusal);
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
        std::set<std::string> folded;
        for (std::size_t n = 0; n < from.items.size(); ++n) {
            const Json& item = from.items[n];
            const std::string place = object ? "." + from.names[n] : "[" + std::to_string(n) + "]";
            const bool pair = map && !object;
            if (pair && (item.kind != Json::Kind::array || item.items.size() != 2))
                return located(place, *expected("a [key, value] pair", item));
            Format::before_element(to_);
            const std::size_t begin = to_.size();
            const Json name{.kind = Json::Kind::string, .text = object ? from.names[n] : ""};
            const Json& key = object ? name : pair ? item.items[0] : item;
            Refusal refusal = part(key, node.parts[0]);
            if (node.kind != Kind::sequence) check_similar(key, node, folded);
            if (node.kind != Kind::sequence) keys.push_back(to_.substr(begin));
            if (!refusal && map) refusal = part(pair ? item.items[1] : item, node.parts[1]);
            if (refusal) return located(place, *refusal);
        }
        Format::end(to_);
        std::sort(keys.begin(), keys.end());
        if (std::adjacent_find(keys.begin(), keys.end()) != keys.end()) return "must not have duplicate keys";
        return {};
    }

    void doubt(Doubt one) {
        if (doubts_ != nullptr) doubts_->insert(std::move(one));
    }

    // `seen` holds the container's earlier keys, in the form in which the most lenient built-in type compares them.
    void check_similar(const Json& key, const SchemaNode& container, std::set<std::string>& seen) {
        if (doubts_ == nullptr) return;
        std::string folded;
        JsonReader lenient(folded);
        lenient.folds_ = true;
        lenient.read(key, container.parts[0]);
        if (!seen.insert(folded).second || lenient.has_nan_) doubt({Doubt::Kind::similar_keys, &container, folded});
    }

    std::string& to_;
    Doubts* doubts_;
    std::size_t levels_ = 0; // of recursive structs and of Descending
    bool folds_ = false;
    bool has_nan_ = false;
};

} // namespace tool
