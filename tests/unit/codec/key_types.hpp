// Types and codecs for key_codec_test.cpp and key_argument_test.cpp. They live in a header because a test file that
// specializes a template cannot share a translation unit with other test files.
#pragma once

#include <kvilt/codec/key_codec.hpp>
#include <kvilt/codec/value_codec.hpp>

#include <boost/hana/adapt_struct.hpp>

#include <algorithm>
#include <string>
#include <string_view>
#include <tuple>

namespace bank {

enum class Currency : std::int16_t { euro = -3, franc = 0, yen = 900 };
enum Loose { some, other };

struct Position {
    std::string account;
    std::uint32_t line = 0;
    friend bool operator<(const Position& a, const Position& b) {
        return std::tie(a.account, a.line) < std::tie(b.account, b.line);
    }
};

struct Day {
    int year = 0;
    std::uint8_t month = 0;
    friend bool operator<(const Day& a, const Day& b) { return std::tie(a.year, a.month) < std::tie(b.year, b.month); }
};

// A type with its own codec, which encodes it as text that sorts correctly.
struct Version {
    unsigned number = 0;
    friend auto operator<=>(const Version&, const Version&) = default;
};

struct Unknown {
    explicit Unknown(int) {}
};

// A type with a wrong codec: it writes the last byte first.
struct Backward {
    std::uint16_t number = 0;
    friend auto operator<=>(const Backward&, const Backward&) = default;
};

// Sorts from the greatest to the least.
struct Inverted {
    std::uint8_t number = 0;
};

struct Shouted {
    std::string text;
    operator std::string_view() const { return text; }
};
struct ShoutedCodec {
    static void append(std::string& to, const Shouted& one) { to.append(one.text).append("!"); }
};

struct Truncated { // its codec keeps only the low byte
    std::uint16_t number = 0;
    auto operator<=>(const Truncated&) const = default;
};

} // namespace bank

BOOST_HANA_ADAPT_STRUCT(bank::Day, year, month);

template <>
struct kvilt::KeyCodec<bank::Version> {
    static void append(std::string& to, const bank::Version& key) {
        const std::string digits = std::to_string(key.number);
        to += 'v';
        to += static_cast<char>('a' + digits.size());
        to += digits;
    }
    static Result<bank::Version> decode(Bytes bytes) {
        bank::Version key;
        for (const char c : bytes.substr(std::min<std::size_t>(2, bytes.size()))) {
            if (c < '0' || c > '9' || key.number > 99'999'999) return failure(Errc::corruption, "decode version");
            key.number = 10 * key.number + static_cast<unsigned>(c - '0');
        }
        std::string again;
        append(again, key);
        if (again != bytes) return failure(Errc::corruption, "decode version");
        return key;
    }
};

template <>
struct kvilt::KeyCodec<bank::Backward> {
    static void append(std::string& to, const bank::Backward& key) { detail::coding::append(to, key.number); }
    static Result<bank::Backward> decode(Bytes bytes) {
        detail::coding::Reader from(bytes);
        const bank::Backward key{from.fixed<std::uint16_t>()};
        if (from.done()) return key;
        return failure(Errc::corruption, "decode key");
    }
};

template <>
struct kvilt::KeyCodec<bank::Truncated> {
    static void append(std::string& to, const bank::Truncated& key) { to += static_cast<char>(key.number); }
    static Result<bank::Truncated> decode(Bytes bytes) {
        if (bytes.size() != 1) return failure(Errc::corruption, "decode key");
        return bank::Truncated{static_cast<std::uint8_t>(bytes[0])};
    }
};

template <>
struct kvilt::KeyCodec<bank::Shouted> : bank::ShoutedCodec {};
template <>
struct kvilt::ValueCodec<bank::Shouted> : bank::ShoutedCodec {};

template <>
struct kvilt::KeyCodec<bank::Inverted> {
    static constexpr std::string_view schema = "descending";
    static void append(std::string& to, const bank::Inverted& key) { to.push_back(static_cast<char>(~key.number)); }
    static Result<bank::Inverted> decode(Bytes bytes) {
        return bank::Inverted{static_cast<std::uint8_t>(~bytes.at(0))};
    }
};
