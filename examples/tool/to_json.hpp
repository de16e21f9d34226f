// Formats stored keys and values as JSON, using their schemas.
// See docs/reference/tool.md for the JSON form of each type, and docs/formats/typed.md for the encodings.
#pragma once

#include <kvilt/detail/core/coding.hpp>

#include "iso8601.hpp"
#include "json.hpp"
#include "schemas.hpp"
#include <bit>
#include <charconv>
#include <cmath>
#include <cstdlib>
#include <limits>

namespace tool {

// Reads the components of an encoded value in order.
class ValueParts {
public:
    explicit ValueParts(kvilt::Bytes bytes) : from_(bytes) {}

    // Reads the raw bits of a number of the given type.
    std::uint64_t number(const SchemaNode& type) {
        std::uint64_t bits = 0;
        const kvilt::Bytes stored = from_.bytes(type.bytes_min);
        stored.copy(reinterpret_cast<char*>(&bits), sizeof bits);
        return bits;
    }
    bool string(std::string& to) {
        to = from_.length_prefixed();
        return from_.ok();
    }
    // Calls each() once per element of a container.
    template <class Each>
    bool elements(Each each) {
        for (std::uint64_t count = from_.varint(); count > 0; --count)
            if (!from_.ok() || !each()) return false;
        return from_.ok();
    }
    std::uint64_t alternative() { return from_.varint(); }
    std::uint8_t flag() { return from_.fixed<std::uint8_t>(); }
    bool ok() const { return from_.ok(); }
    bool done() const { return from_.done(); }

private:
    kvilt::detail::coding::Reader from_;
};

// Reads the components of a key, which uses the order-preserving encoding.
class KeyParts {
public:
    explicit KeyParts(kvilt::Bytes bytes) : from_(bytes) {}

    std::uint64_t number(const SchemaNode& type) {
        const std::uint64_t sign = std::uint64_t{1} << (8 * type.bytes_min - 1);
        std::uint64_t bits = 0;
        for (const char byte : from_.bytes(type.bytes_min)) bits = bits << 8 | static_cast<std::uint8_t>(byte);
        if (type.kind == SchemaNode::Kind::real) return (bits & sign) != 0 ? bits ^ sign : ~bits & (sign | (sign - 1));
        return type.is_signed ? bits ^ sign : bits;
    }
    bool string(std::string& to) { return codec::read_escaped(from_, to); }
    template <class Each>
    bool elements(Each each) {
        for (;;) {
            const std::uint8_t more = flag();
            if (more != 1) return more == 0 && from_.ok();
            if (!each()) return false;
        }
    }
    std::uint64_t alternative() { return std::numeric_limits<std::uint64_t>::max(); } // keys cannot contain variants
    std::uint8_t flag() { return from_.fixed<std::uint8_t>(); }
    bool ok() const { return from_.ok(); }
    bool done() const { return from_.done(); }

private:
    kvilt::detail::coding::Reader from_;
};

// Safe on arbitrary bytes and schemas. Each function returns false if the bytes are not a valid value of the type.
template <class Parts>
class JsonWriter {
    using Kind = SchemaNode::Kind;

public:
    explicit JsonWriter(kvilt::Bytes bytes) : parts_(bytes), work_left_(10'000 + 1'000 * std::uint64_t{bytes.size()}) {}

    bool write(const SchemaPart& type, std::string& to) { return part(type, to) && parts_.done(); }

private:
    static constexpr std::size_t levels_max = 1'024; // limits recursion to avoid a stack overflow

    bool part(const SchemaPart& type, std::string& to) {
        if (work_left_ == 0 || ++levels_ > levels_max) return false; // only corrupt data exceeds these limits
        --work_left_;
        const bool good = any(type, to);
        --levels_;
        return good && parts_.ok();
    }

    bool any(const SchemaPart& whole, std::string& to) {
        const SchemaNode& type = *whole.type;
        if (is_local_time(whole)) return time(*type.parts[0].type, iso8601::Form::local, to);
        if (const auto has = date_parts(whole)) return date(type, *has, to);
        switch (type.kind) {
        case Kind::boolean: {
            const std::uint64_t bits = parts_.number(type);
            to += bits == 0 ? "false" : "true";
            return bits <= 1;
        }
        case Kind::character: {
            const char c = static_cast<char>(parts_.number(type));
            append_json_string(to, {&c, 1});
            return true;
        }
        case Kind::integer:
            integer(type, to);
            return true;
        case Kind::real:
            real(type, to);
            return true;
        case Kind::duration:
            return time(type, iso8601::Form::duration, to);
        case Kind::time:
            return time(type, iso8601::Form::utc, to);
        case Kind::string:
        case Kind::user:
            return string(whole, to);
        case Kind::optional:
            return optional(type, to);
        case Kind::variant:
            return variant(type, to);
        case Kind::map:
            return map(type, to);
        default:
            return several(type, to);
        }
    }

    bool string(const SchemaPart& type, std::string& to) {
        std::string bytes;
        if (!parts_.string(bytes)) return false;
        if (const auto inner = inside_descending(type)) {
            codec::invert_from(bytes, 0);
            JsonWriter ascending(bytes);
            ascending.levels_ = levels_;
            return ascending.write(inner->root(), to);
        }
        if (type.text == path_schema) {
            const auto path = kvilt::KeyCodec<std::filesystem::path>::decode(bytes);
            if (!path) return false;
            bytes = codec::PathAsString::to_stored(*path);
        }
        append_json_string(to, bytes);
        return true;
    }

    bool time(const SchemaNode& type, iso8601::Form form, std::string& to) {
        std::string ticks;
        if (!part(type.parts[0], ticks)) return false;
        if (ticks.contains('e') && !ticks.starts_with('"')) {
            char fixed[24];
            const double count = std::strtod(ticks.c_str(), nullptr);
            const auto end = std::to_chars(fixed, fixed + sizeof fixed, count, std::chars_format::fixed);
            if (end.ec == std::errc()) ticks.assign(fixed, end.ptr);
        }
        if (const auto text = iso8601::format(ticks, iso8601::Period(type.parts[0].name), form))
            append_json_string(to, *text);
        else
            to.append("{\"ticks\":").append(ticks).append("}");
        return true;
    }

    // An invalid date is written as the struct that stores it.
    bool date(const SchemaNode& type, const DateParts& has, std::string& to) {
        const Parts start = parts_;
        std::string text(has.has_year ? 0 : 1, '-');
        for (const SchemaPart& number : type.parts[0].type->parts) {
            if (!text.empty()) text += '-';
            text += iso8601::padded(static_cast<std::int64_t>(parts_.number(*number.type)), text.empty() ? 4 : 2);
        }
        if (iso8601::parse_time(iso8601::Scanner(has.completed(text)), iso8601::Form::local)) {
            append_json_string(to, text);
            return true;
        }
        parts_ = start;
        return several(type, to);
    }

    void integer(const SchemaNode& type, std::string& to) {
        const std::uint64_t bits = parts_.number(type);
        const std::size_t unused = 64 - 8 * type.bytes_min;
        to +=
            type.is_signed ? std::to_string(static_cast<std::int64_t>(bits << unused) >> unused) : std::to_string(bits);
    }

    // Writes the shortest text that parses back to the same number.
    void real(const SchemaNode& type, std::string& to) {
        const std::uint64_t bits = parts_.number(type);
        const auto append = [&](auto number) {
            if (std::isnan(number)) {
                const bool is_usual = std::same_as<Parts, KeyParts> ||
                                      bits == (type.bytes_min == 4 ? 0x7fc0'0000 : 0x7ff8'0000'0000'0000);
                char hex[16];
                to += "\"NaN";
                if (!is_usual) to.append(":").append(hex, std::to_chars(hex, hex + sizeof hex, bits, 16).ptr);
                to += '"';
            } else if (std::isinf(number)) {
                to += number > 0 ? "\"Infinity\"" : "\"-Infinity\"";
            } else {
                char text[32];
                to.append(text, std::to_chars(text, text + sizeof text, number).ptr);
            }
        };
        if (type.bytes_min == 4)
            append(std::bit_cast<float>(static_cast<std::uint32_t>(bits)));
        else
            append(std::bit_cast<double>(bits));
    }

    // A nested optional is wrapped in an array, so that the output shows which of the two is empty.
    bool optional(const SchemaNode& type, std::string& to) {
        const std::uint8_t present = parts_.flag();
        if (present == 0) to += "null";
        if (present != 1) return present == 0;
        const bool nested = type.parts[0].type->kind == Kind::optional;
        if (nested) to.push_back('[');
        if (!part(type.parts[0], to)) return false;
        if (nested) to.push_back(']');
        return true;
    }

    bool variant(const SchemaNode& type, std::string& to) {
        const std::uint64_t index = parts_.alternative();
        if (index >= type.parts.size()) return false;
        to.append("{\"").append(std::to_string(index)).append("\":");
        if (!part(type.parts[index], to)) return false;
        to.push_back('}');
        return true;
    }

    // Writes an object if the keys are strings, and an array of pairs otherwise.
    bool map(const SchemaNode& type, std::string& to) {
        const bool object = type.parts[0].type->kind == Kind::string;
        to.push_back(object ? '{' : '[');
        const std::size_t begin = to.size();
        const bool good = parts_.elements([&] {
            if (to.size() > begin) to.push_back(',');
            if (!object) to.push_back('[');
            if (!part(type.parts[0], to)) return false;
            to.push_back(object ? ':' : ',');
            if (!part(type.parts[1], to)) return false;
            if (!object) to.push_back(']');
            return true;
        });
        to.push_back(object ? '}' : ']');
        return good;
    }

    bool several(const SchemaNode& type, std::string& to) {
        const bool object = type.kind == Kind::structure;
        to.push_back(object ? '{' : '[');
        const std::size_t begin = to.size();
        const auto next = [&](const SchemaPart& one) {
            if (to.size() > begin) to.push_back(',');
            if (object) {
                append_json_string(to, one.name);
                to.push_back(':');
            }
            return part(one, to);
        };
        bool good = true;
        if (type.kind == Kind::sequence || type.kind == Kind::set)
            good = parts_.elements([&] { return next(type.parts[0]); });
        else if (type.kind == Kind::array)
            for (std::uint64_t n = 0; good && n < type.count; ++n) good = next(type.parts[0]);
        else
            for (const SchemaPart& one : type.parts) good = good && next(one);
        to.push_back(object ? '}' : ']');
        return good;
    }

    Parts parts_;
    std::uint64_t work_left_;
    std::size_t levels_ = 0;
};

} // namespace tool
