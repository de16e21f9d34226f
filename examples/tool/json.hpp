// Reads and writes JSON. Stored strings are arbitrary bytes, so any byte that is not valid UTF-8 is escaped as \udc80
// to \udcff, like Python's "surrogateescape". No character uses these code points, so the conversion is lossless.
#pragma once

#include <kvilt/core/bytes.hpp>

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace tool {

struct Json {
    enum class Kind : std::uint8_t { null, boolean, number, string, array, object };

    Kind kind = Kind::null;
    std::string text{};               // a string's bytes, a number's digits, "true" or "false"
    std::vector<Json> items{};        // the elements of an array, or the values of an object
    std::vector<std::string> names{}; // the keys of an object

    // Returns std::nullopt unless `text` is exactly one JSON value.
    static std::optional<Json> parse(kvilt::Bytes text);

    // Returns nullptr unless this is an object with that key.
    const Json* find(std::string_view name) const {
        for (std::size_t n = 0; n < names.size(); ++n)
            if (names[n] == name) return &items[n];
        return nullptr;
    }
    Json* find(std::string_view name) { return const_cast<Json*>(std::as_const(*this).find(name)); }

    bool operator==(const Json&) const = default;
};

// Returns the length in bytes of the UTF-8 character at the start of `text`, or 0 if it is invalid.
inline std::size_t utf8_bytes(kvilt::Bytes text) {
    const auto byte = [&](std::size_t n) { return static_cast<unsigned char>(text[n]); };
    if (text.empty()) return 0;
    if (byte(0) < 0x80) return 1;
    const std::size_t size = byte(0) >= 0xf0 ? 4 : byte(0) >= 0xe0 ? 3 : 2;
    if (byte(0) < 0xc2 || byte(0) > 0xf4 || text.size() < size) return 0;
    for (std::size_t n = 1; n < size; ++n)
        if (byte(n) >> 6 != 2) return 0;
    const bool too_long = (byte(0) == 0xe0 && byte(1) < 0xa0) || (byte(0) == 0xf0 && byte(1) < 0x90);
    const bool none = (byte(0) == 0xed && byte(1) >= 0xa0) || (byte(0) == 0xf4 && byte(1) >= 0x90);
    return too_long || none ? 0 : size;
}

inline void append_json_string(std::string& to, kvilt::Bytes bytes) {
    constexpr const char* hex = "0123456789abcdef";
    const auto escape = [&](const char* high, unsigned char low) {
        to.append("\\u").append(high).append({hex[low >> 4], hex[low & 15]});
    };
    to.push_back('"');
    while (!bytes.empty()) {
        const std::size_t size = utf8_bytes(bytes);
        const char c = bytes.front();
        if (size == 0)
            escape("dc", static_cast<unsigned char>(c));
        else if (c == '"' || c == '\\')
            to.append({'\\', c});
        else if (c == '\n')
            to.append("\\n");
        else if (size == 1 && (static_cast<unsigned char>(c) < 0x20 || c == 0x7f))
            escape("00", static_cast<unsigned char>(c));
        else
            to.append(bytes.substr(0, size));
        bytes.remove_prefix(size == 0 ? 1 : size);
    }
    to.push_back('"');
}

class JsonParser {
public:
    explicit JsonParser(kvilt::Bytes text) : rest_(text) {}

    bool parse(Json& to) {
        if (!value(to)) return false;
        skip_spaces();
        return rest_.empty();
    }

private:
    static constexpr std::size_t levels_max = 1'000; // limits recursion to avoid a stack overflow

    void skip_spaces() { rest_.remove_prefix(std::min(rest_.find_first_not_of(" \t\r\n"), rest_.size())); }
    bool take(kvilt::Bytes text) {
        skip_spaces();
        if (!rest_.starts_with(text)) return false;
        rest_.remove_prefix(text.size());
        return true;
    }

    bool value(Json& to) {
        if (++levels_ > levels_max) return false;
        const bool good = any(to);
        --levels_;
        return good;
    }

    bool any(Json& to) {
        if (take("null")) return true;
        for (const char* word : {"true", "false"})
            if (take(word)) {
                to = {.kind = Json::Kind::boolean, .text = word};
                return true;
            }
        if (take("[")) return items(to, Json::Kind::array, "]");
        if (take("{")) return items(to, Json::Kind::object, "}");
        if (take("\"")) {
            to.kind = Json::Kind::string;
            return string(to.text);
        }
        return number(to);
    }

    bool items(Json& to, Json::Kind kind, const char* end) {
        to.kind = kind;
        if (take(end)) return true;
        do {
            if (kind == Json::Kind::object && !(take("\"") && string(to.names.emplace_back()) && take(":")))
                return false;
            if (!value(to.items.emplace_back())) return false;
        } while (take(","));
        return take(end);
    }

    std::size_t digits() {
        const std::size_t count = std::min(rest_.find_first_not_of("0123456789"), rest_.size());
        rest_.remove_prefix(count);
        return count;
    }

    bool number(Json& to) {
        const kvilt::Bytes begin = rest_;
        const auto skip = [&](kvilt::Bytes any_of) {
            const bool there = !rest_.empty() && any_of.find(rest_.front()) != kvilt::Bytes::npos;
            if (there) rest_.remove_prefix(1);
            return there;
        };
        skip("-");
        const bool zero = rest_.starts_with('0');
        const std::size_t whole = digits();
        if (whole == 0 || (zero && whole > 1)) return false;
        if (skip(".") && digits() == 0) return false;
        if (skip("eE")) {
            skip("+-");
            if (digits() == 0) return false;
        }
        to = {.kind = Json::Kind::number, .text = std::string(begin.substr(0, begin.size() - rest_.size()))};
        return true;
    }

    bool string(std::string& to) {
        for (;;) {
            const std::size_t size = utf8_bytes(rest_);
            if (size == 0 || static_cast<unsigned char>(rest_.front()) < 0x20) return false;
            const kvilt::Bytes character = rest_.substr(0, size);
            rest_.remove_prefix(size);
            if (character == "\"") return true;
            if (character != "\\")
                to.append(character);
            else if (!escaped(to))
                return false;
        }
    }

    bool escaped(std::string& to) {
        if (rest_.empty()) return false;
        const char c = rest_.front();
        rest_.remove_prefix(1);
        constexpr kvilt::Bytes letters = "\"\\/bfnrt";
        if (const std::size_t at = letters.find(c); at != kvilt::Bytes::npos) {
            to.push_back("\"\\/\b\f\n\r\t"[at]);
            return true;
        }
        return c == 'u' && code_point(to);
    }

    bool code_point(std::string& to) {
        std::uint32_t code = 0;
        if (!hex(code)) return false;
        if (code >= 0xdc80 && code <= 0xdcff) { // an escaped byte that is not valid UTF-8
            to.push_back(static_cast<char>(code));
            return true;
        }
        if (code >= 0xd800 && code < 0xdc00) { // the first half of a surrogate pair
            std::uint32_t low = 0;
            if (!rest_.starts_with("\\u")) return false;
            rest_.remove_prefix(2);
            if (!hex(low) || low < 0xdc00 || low > 0xdfff) return false;
            code = 0x10000 + ((code - 0xd800) << 10) + (low - 0xdc00);
        }
        if (code >= 0xdc00 && code < 0xe000) return false;
        append_utf8(to, code);
        return true;
    }

    static void append_utf8(std::string& to, std::uint32_t code) {
        const auto add = [&](std::uint32_t byte) { to.push_back(static_cast<char>(byte)); };
        const auto rest = [&](int shift) { add(0x80 | (code >> shift & 0x3f)); };
        if (code < 0x80) return add(code);
        if (code < 0x800) {
            add(0xc0 | code >> 6);
        } else if (code < 0x10000) {
            add(0xe0 | code >> 12);
            rest(6);
        } else {
            add(0xf0 | code >> 18);
            rest(12);
            rest(6);
        }
        rest(0);
    }

    bool hex(std::uint32_t& code) {
        if (rest_.size() < 4) return false;
        for (const char c : rest_.substr(0, 4)) {
            const std::size_t digit = kvilt::Bytes("0123456789abcdef0123456789ABCDEF").find(c);
            if (digit == kvilt::Bytes::npos) return false;
            code = code << 4 | static_cast<std::uint32_t>(digit & 15);
        }
        rest_.remove_prefix(4);
        return true;
    }

    kvilt::Bytes rest_;
    std::size_t levels_ = 0;
};

inline std::optional<Json> Json::parse(kvilt::Bytes text) {
    Json value;
    if (!JsonParser(text).parse(value)) return std::nullopt;
    return value;
}

} // namespace tool
