// Types and codecs for value_codec_test.cpp. They live in a header because a test file that specializes a template
// cannot share a translation unit with other test files.
#pragma once

#include <kvilt/codec/value_codec.hpp>

#include <boost/hana/adapt_struct.hpp>
#include <boost/hana/define_struct.hpp>

#include <array>
#include <cstdio>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <variant>
#include <vector>

namespace shop {

enum class State : std::uint8_t { open = 1, paid = 7 };

struct Item {
    BOOST_HANA_DEFINE_STRUCT(Item, (std::string, name), (std::int64_t, cents));
    friend bool operator==(const Item&, const Item&) = default;
};

struct Order {
    std::uint64_t id = 0;
    std::vector<Item> items{};
    std::map<std::string, std::set<std::int32_t>> tags{};
    std::variant<std::monostate, double, Item> extra{};
    std::optional<std::pair<float, bool>> discount{};
    std::array<std::uint16_t, 3> counts{};
    std::vector<bool> flags{};
    std::vector<std::uint32_t> codes{};
    std::tuple<char, std::int8_t> rest{};
    friend bool operator==(const Order&, const Order&) = default;
};

// An older version of Item with one member less.
struct OldItem {
    BOOST_HANA_DEFINE_STRUCT(OldItem, (std::string, name));
};

// The same members as in Item, under another name and without a macro.
struct Thing {
    std::string name;
    std::int64_t cents = 0;
};

struct Nothing {
    friend bool operator==(const Nothing&, const Nothing&) = default;
};

// As many members as a plain struct may have, of types that are hard to count.
struct Plain {
    std::string text_;
    std::optional<std::string> note;
    std::variant<Nothing, std::string, Item> either;
    std::map<std::string, int> counts;
    std::array<std::uint8_t, 3> bytes;
    std::tuple<int, std::string> both;
    std::pair<bool, State> state;
    std::vector<Nothing*>::size_type size;
    std::vector<std::vector<std::string>> lines;
    std::map<int, Item> items;
    Nothing nothing;
    char a, b;
    double c, d2, e;
    friend bool operator==(const Plain&, const Plain&) = default;
};
struct OneMoreThanPlain {
    int a0, a1, a2, a3, a4, a5, a6, a7, a8, a9, a10, a11, a12, a13, a14, a15;
    int b0, b1, b2, b3, b4, b5, b6, b7, b8, b9, b10, b11, b12, b13, b14, b15;
    int c0, c1, c2, c3, c4, c5, c6, c7, c8, c9, c10, c11, c12, c13, c14, c15;
    int d0, d1, d2, d3, d4, d5, d6, d7, d8, d9, d10, d11, d12, d13, d14, d15;
    int last;
};
struct WithArray {
    char text[4];
    int number;
};

struct Tree {
    std::string name;
    std::vector<Tree> children;
    friend bool operator==(const Tree&, const Tree&) = default;
};
// Two structs that contain each other.
struct Edge;
struct Town {
    std::map<std::string, Edge> roads;
};
struct Edge {
    std::vector<Town> to;
    double length = 0;
};

struct Point {
    int x = 0;
    int y = 0;
    friend bool operator==(const Point&, const Point&) = default;
};

struct Unknown {
    explicit Unknown(int) {}
};

} // namespace shop

BOOST_HANA_ADAPT_STRUCT(shop::Order, id, items, tags, extra, discount, counts, flags, codes, rest);

template <>
struct kvilt::ValueCodec<shop::Point> {
    static constexpr std::string_view schema = "point 1";
    static void append(std::string& to, const shop::Point& value) {
        to += std::to_string(value.x) + "/" + std::to_string(value.y);
    }
    static Result<shop::Point> decode(Bytes bytes) {
        const std::string text(bytes);
        shop::Point value;
        int used = 0;
        if (std::sscanf(text.c_str(), "%d/%d%n", &value.x, &value.y, &used) != 2 ||
            static_cast<std::size_t>(used) != text.size())
            return failure(Errc::corruption, "decode point", "a point is x/y, not \"" + text + "\"");
        return value;
    }
};
