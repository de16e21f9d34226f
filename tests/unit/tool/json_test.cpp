// Checks that the kvilt tool prints keys and values as faithful JSON and can read that JSON back.
#include <kvilt/codec/key_codec.hpp>
#include <kvilt/codec/value_codec.hpp>
#include <kvilt/detail/codec/schema_text.hpp>

#include <doctest/doctest.h>

#include "../../../examples/tool/from_json.hpp"
#include "../../../examples/tool/to_json.hpp"
#include "../codec/samples.hpp"
#include <chrono>
#include <cstdio>

using namespace kvilt;
using tool::Json;

namespace {

enum class Priority : std::int16_t { low = -2, high = 700 };
struct Point {
    std::int8_t x = 0;
    std::uint64_t y = 0;
    auto operator<=>(const Point&) const = default;
};
struct Tree {
    std::string name{};
    std::vector<Tree> children{};
};
struct Everything {
    std::map<std::string, std::set<std::int32_t>> tags{};
    std::map<std::int64_t, std::optional<std::optional<bool>>> flags{};
    std::variant<std::monostate, double, std::pair<char, bool>, std::string> extra{};
    std::array<Point, 2> points{};
    std::tuple<float, std::vector<std::uint8_t>> rest{};
    Priority level{};
};
using Key = std::tuple<std::string, std::int32_t, std::optional<std::string>, double, Point, std::vector<std::uint16_t>,
                       float, Priority, char, bool, std::int64_t>;

// ---- What the page says, written for types of C++.

std::string show(bool value) { return value ? "true" : "false"; }
std::string show(const std::string& value) {
    std::string text;
    tool::append_json_string(text, value);
    return text;
}
std::string show(char value) { return show(std::string(1, value)); }
template <std::integral T>
std::string show(T value) {
    return std::to_string(value);
}
std::string show(Priority value) { return std::to_string(static_cast<int>(value)); }
std::string show(std::monostate) { return "[]"; }
template <std::floating_point T>
std::string show(T value) {
    if (value != value) return "\"NaN\"";
    if (value - value != 0) return value > 0 ? "\"Infinity\"" : "\"-Infinity\"";
    char text[32];
    return {text, std::to_chars(text, text + sizeof text, value).ptr};
}

template <class T>
std::string show(const std::optional<T>& value);
template <class T>
std::string show(const std::optional<std::optional<T>>& value);
template <class... Ts>
std::string show(const std::variant<Ts...>& value);
template <class... Ts>
std::string show(const std::tuple<Ts...>& value);
template <class A, class B>
std::string show(const std::pair<A, B>& value);
template <class T>
std::string show(const std::map<std::string, T>& value);
template <detail::codec::StructWithMembers T>
std::string show(const T& value);

template <class Range>
    requires(!std::same_as<Range, std::string>) && requires(const Range& range) { range.begin(); }
std::string show(const Range& value) {
    std::string text;
    for (const auto& one : value) text += (text.empty() ? "" : ",") + show(one);
    return "[" + text + "]";
}
template <class T>
std::string show(const std::optional<T>& value) {
    return value ? show(*value) : "null";
}
template <class T>
std::string show(const std::optional<std::optional<T>>& value) {
    return value ? "[" + show(*value) + "]" : "null";
}
template <class... Ts>
std::string show(const std::variant<Ts...>& value) {
    return "{\"" + std::to_string(value.index()) +
           "\":" + std::visit([](const auto& one) { return show(one); }, value) + "}";
}
template <class... Ts>
std::string show(const std::tuple<Ts...>& value) {
    std::string text;
    std::apply([&](const auto&... one) { ((text += (text.empty() ? "" : ",") + show(one)), ...); }, value);
    return "[" + text + "]";
}
template <class A, class B>
std::string show(const std::pair<A, B>& value) {
    return "[" + show(value.first) + "," + show(value.second) + "]";
}
template <class T>
std::string show(const std::map<std::string, T>& value) {
    std::string text;
    for (const auto& [key, one] : value) text += (text.empty() ? "" : ",") + show(key) + ":" + show(one);
    return "{" + text + "}";
}
template <detail::codec::StructWithMembers T>
std::string show(const T& value) {
    std::string text;
    detail::codec::with_members<T>([&](auto... members) {
        std::vector<std::string> names{std::string(members.name)...};
        auto name = names.begin();
        detail::codec::for_each_member(
            value, [&](const auto& one) { text += (text.empty() ? "\"" : ",\"") + *name++ + "\":" + show(one); });
    });
    return "{" + text + "}";
}

// ----

template <class Parts, class Format>
void check(const std::string& shape, const std::string& bytes, const std::string& expected = {}) {
    const auto tree = detail::codec::SchemaTree::parse(shape).value();
    std::string text;
    REQUIRE(tool::JsonWriter<Parts>(bytes).write(tree.root(), text));
    if (!expected.empty()) REQUIRE(text == expected);
    CAPTURE(shape);
    CAPTURE(text);
    const auto json = Json::parse(text);
    REQUIRE(json);
    std::string again;
    const auto refusal = tool::JsonReader<Format>(again).read(*json, tree.root());
    REQUIRE_MESSAGE(!refusal, *refusal);
    REQUIRE(again == bytes);
}

template <class T>
void check_value(const T& value) {
    std::string bytes;
    detail::codec::ValuePart<T>::append(bytes, value);
    check<tool::ValueParts, tool::ValueFormat>(detail::codec::schema_text_of<T>(), bytes, show(value));
}
template <class T>
void check_key(const T& key) {
    std::string bytes;
    detail::codec::append_key_part(bytes, key);
    check<tool::KeyParts, tool::KeyFormat>(detail::codec::key_schema_text_of<T>(), bytes, show(key));
}

std::string refusal_of(const std::string& shape, const std::string& text) {
    const auto tree = detail::codec::SchemaTree::parse(shape).value();
    std::string bytes;
    return tool::JsonReader<tool::ValueFormat>(bytes).read(Json::parse(text).value(), tree.root()).value_or("none");
}

} // namespace

TEST_CASE("random values and keys round-trip through JSON") {
    samples::Random random(samples::seed());
    for (int n = 0; n < 2'000; ++n) {
        Everything value;
        random.make(value.tags);
        random.make(value.flags);
        random.make(value.extra);
        random.make(value.points);
        random.make(value.rest);
        value.level = random.below(2) == 0 ? Priority::low : Priority::high;
        check_value(value);
        Key key = random.one<Key>();
        if (std::get<3>(key) == 0) std::get<3>(key) = 0; // -0 is stored as 0
        if (std::get<6>(key) == 0) std::get<6>(key) = 0;
        check_key(key);
    }
}

TEST_CASE("special values have the documented JSON form") {
    check_value(std::numeric_limits<std::int64_t>::min());
    check_value(std::numeric_limits<std::uint64_t>::max());
    check_value(Tree{"a", {{"b", {{"c", {}}}}, {"d", {}}}});
    CHECK(show(std::string("\xc3\xa4 \xff\0\n\"\\\x7f", 9)) == R"("ä \udcff\u0000\n\"\\\u007f")");
    CHECK(show(std::string("\xed\xa0\x80\xc0\x80\xe2\x82")) == R"("\udced\udca0\udc80\udcc0\udc80\udce2\udc82")");
    CHECK(Json::parse(R"("\u00e4\ud83d\ude00\/\b")")->text == "\xc3\xa4\xf0\x9f\x98\x80/\b");
    CHECK(show(std::make_optional(std::optional<bool>())) == "[null]");
}

TEST_CASE("times and durations are printed in ISO 8601") {
    const auto shows = [](const char* shape, auto ticks, const char* text) {
        std::string bytes;
        detail::codec::ValuePart<decltype(ticks)>::append(bytes, ticks);
        check<tool::ValueParts, tool::ValueFormat>(shape, bytes, text);
    };
    shows("time(1/1000000000:i64)", INT64_MIN, R"("1677-09-21T00:12:43.145224192Z")");
    shows("time(1/1000000000:i64)", INT64_MAX, R"("2262-04-11T23:47:16.854775807Z")");
    shows("time(1/1000:i32)", -10, R"("1969-12-31T23:59:59.99Z")");
    shows("time(86400/1:i32)", 11'016, R"("2000-02-29")");
    shows("time(1/1:i64)", INT64_MAX, R"({"ticks":9223372036854775807})");
    shows("{local_time:duration(60/1:i32),}", 61, R"("1970-01-01T01:01:00")");
    shows("duration(1/1000:i32)", -90'061'500, R"("-P1DT1H1M1.5S")");
    shows("duration(604800/1:i32)", 2, R"("P14D")");
    shows("duration(1/1:i32)", 0, R"("PT0S")");
    shows("duration(1/1000:f64)", 1e-5, R"("PT0.00000001S")");
    shows("duration(1/3:i32)", 1, R"({"ticks":1})");
    shows("{month_day:(u8,u8,),}", std::uint16_t{0x1d02}, R"("--02-29")");
}

TEST_CASE("any tick count of any unit round-trips through JSON") {
    samples::Random random(samples::seed());
    for (const std::string kind : {"time(", "duration("})
        for (const char* period : {"1/1000000000000000000", "1/1000000000", "1/1024", "1001/30000", "1/1", "86400/1",
                                   "2629746/1", "9223372036854775807/1"})
            for (const std::string count : {"i64", "u64", "i32", "f32", "f64"})
                for (int n = 0; n < 100; ++n) {
                    std::uint64_t bits = random.next();
                    bits >>= random.below(64);
                    if (n % 2 == 0) bits = ~bits;
                    if (n % 3 == 0)
                        bits =
                            std::bit_cast<std::uint64_t>(static_cast<double>(static_cast<std::int64_t>(bits)) / -1e6);
                    std::string bytes;
                    detail::coding::append(bytes, bits);
                    bytes.resize(count.ends_with("32") ? 4 : 8);
                    check<tool::ValueParts, tool::ValueFormat>(kind + period + ':' + count + ')', bytes);
                }
}

TEST_CASE("ambiguous, inexact and impossible times are rejected") {
    for (const std::string text :
         {"", "2027", "2027-02-29", "2027-1-1", "2027-01-01T10:00:00", "2027-01-01T24:00:00Z", "2027-01-01T10:00:60Z",
          "2027-01-01T10:00:00.5Z", "2027-01-01T10:00:00Zx", "2039-01-01"})
        CHECK_MESSAGE(refusal_of("time(1/1:i32)", '"' + text + '"') != "none", text);
    for (const std::string text :
         {"P", "PT", "P1M", "P1DT", "PT1", "PT1S1M", "PT1M1M", "PT1.5H", "-PT1S", "PT256S", "P99999999999999999999D"})
        CHECK_MESSAGE(refusal_of("duration(1/1:u8)", '"' + text + '"') != "none", text);
}

TEST_CASE("malformed JSON is rejected") {
    for (const char* text : {"",        "nul",         "01",          "-",       "1.",       "1e",         ".5",
                             "+1",      "[1,]",        "[1",          "{\"a\"}", "{a:1}",    "{\"a\":1,}", "\"a",
                             "\"\\x\"", "\"\\ud800\"", "\"\\udc00\"", "\"\n\"",  "\"\xff\"", "1 2",        "tru"})
        CHECK_MESSAGE(!Json::parse(text), text);
    CHECK(!Json::parse(std::string(1'000'000, '[')));
}

TEST_CASE("JSON of the wrong type is rejected with its location") {
    CHECK(refusal_of("i8", "128") == "must be an int8_t, got 128");
    CHECK(refusal_of("u64", "-1") == "must be a uint64_t, got -1");
    CHECK(refusal_of("u64", "18446744073709551616") == "must be a uint64_t, got 18446744073709551616");
    CHECK(refusal_of("i32", "1.5") == "must be an int32_t, got 1.5");
    CHECK(refusal_of("{a:sequence((string,bool,)),}", R"({"a":[["x",true],["y",1]]})") ==
          ".a[1][1] must be true or false, got 1");
    CHECK(refusal_of("{a:i8,}", "{}") == "must have a field named a");
    CHECK(refusal_of("{a:i8,}", R"({"a":1,"b":2})") == "must not have a field named b");
    CHECK(refusal_of("{a:i8,}", R"({"a":1,"a":2})") == "must not have duplicate fields");
    CHECK(refusal_of("set(i8)", "[1,2,1]") == "must not have duplicate keys");
    CHECK(refusal_of("optional(optional(i8))", "1") == "must be null or an array of length 1, got 1");
}

TEST_CASE("corrupt bytes of any schema are rejected or printed safely") {
    samples::Random random(samples::seed());
    const auto tree = detail::codec::SchemaTree::parse(detail::codec::schema_text_of<Everything>()).value();
    std::size_t shown = 0;
    for (int n = 0; n < 5'000; ++n) {
        std::string bytes;
        detail::codec::ValuePart<Everything>::append(
            bytes, {.tags = random.one<std::map<std::string, std::set<std::int32_t>>>()});
        bytes[random.below(bytes.size())] = static_cast<char>(random.next());
        std::string text;
        shown += tool::JsonWriter<tool::ValueParts>(bytes).write(tree.root(), text);
        (void)tool::JsonWriter<tool::KeyParts>(bytes).write(tree.root(), text);
    }
    CHECK(shown > 0);
    for (const char* shape : {"array(() 4611686018427387904)", "array(array(() 1000000000) 1000000000)"}) {
        const auto huge = detail::codec::SchemaTree::parse(shape).value();
        std::string text;
        CHECK(!tool::JsonWriter<tool::ValueParts>("").write(huge.root(), text));
    }
    const auto endless = detail::codec::SchemaTree::parse("{a:sequence(^1),}").value();
    std::string text;
    CHECK(!tool::JsonWriter<tool::ValueParts>(std::string(1'000'000, '\1')).write(endless.root(), text));
}
