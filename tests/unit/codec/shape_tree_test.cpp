// Tests the parser for stored schemas, which are untrusted input.
#include <kvilt/detail/codec/schema_resolution.hpp>
#include <kvilt/detail/codec/value_type.hpp>

#include <doctest/doctest.h>

#include <map>
#include <set>

using namespace kvilt;
using detail::codec::SchemaTree;

namespace {

struct Json {
    std::variant<std::monostate, bool, double, std::string, std::vector<Json>, std::map<std::string, Json>> value;
};

struct Everything {
    std::map<std::string, std::set<std::int32_t>> tags{};
    std::variant<std::monostate, double, std::pair<char, bool>> extra{};
    std::array<std::uint16_t, 3> counts{};
    std::tuple<std::int8_t, std::array<std::string, 2>> rest{};
    std::optional<Json> json{};
    std::vector<std::array<Json, 2>> pairs{};
};

template <class T>
void check_read() {
    const std::string shape = detail::codec::schema_text_of<T>();
    const auto tree = SchemaTree::parse(shape);
    REQUIRE_MESSAGE(tree.has_value(), shape);
    CHECK(tree->root().text == shape);
    CHECK(tree->root().bytes_min() == detail::codec::Part<T>::bytes_min);
}

std::string repeated(const std::string& text, std::size_t count) {
    std::string all;
    for (; count > 0; --count) all += text;
    return all;
}

// A struct that contains itself after so many others.
std::string circle(std::size_t structs) {
    return repeated("{a:sequence(", structs) + "^" + std::to_string(structs) + repeated("),}", structs);
}

bool is_shape(const std::string& text) {
    const auto tree = SchemaTree::parse(text);
    if (!tree) CHECK(tree.error() == Errc::corruption);
    return tree.has_value();
}

} // namespace

TEST_CASE("the schema of every type can be parsed") {
    check_read<std::string>();
    check_read<std::int64_t>();
    check_read<Json>();
    check_read<Everything>();
    CHECK(is_shape("user(money (version 2))"));
    CHECK(is_shape("map(enum u8 enum char)"));
    CHECK(is_shape("{a:duration(1/1000:i64),b:time(1/1:f64),}"));
}

TEST_CASE("malformed schema strings are rejected") {
    for (const char* text : {"",
                             " ",
                             "i",
                             "i7",
                             "i32 ",
                             "strings",
                             "enum",
                             "enum f32",
                             "enum string",
                             "(i32)",
                             "(i32,",
                             "{i32,}",
                             "{a:i32}",
                             "{a:i32,a:i32,}",
                             "{:i32,}",
                             "{a b:i32,}",
                             "variant()",
                             "variant(i32,)",
                             "optional()",
                             "optional(i32",
                             "map(i32)",
                             "map(i32  i32)",
                             "array(i32)",
                             "array(i32 )",
                             "array(i32 -1)",
                             "array(i32 99999999999999999999)",
                             "user(",
                             "user((",
                             "time()",
                             "time(i64)",
                             "time(1/1:)",
                             "time(1/1:i64",
                             "duration(1/1:string)",
                             "^1",
                             "sequence(^1)",
                             "{a:^1,}",
                             "{a:optional(^1),}",
                             "{a:sequence(^0),}",
                             "{a:sequence(^2),}",
                             "{a:sequence({b:^2,}),b:^1,}",
                             "sequence(())",
                             "set({})",
                             "map(() {})",
                             "sequence(array(u8 0))"})
        CHECK_MESSAGE(!is_shape(text), text);
    CHECK(!is_shape(repeated("optional(", 1'000'000)));
    CHECK(!is_shape("(" + repeated("i8,", 200'000) + ")"));
    std::string members = "{";
    for (int n = 0; n < 300; ++n) members += "m" + std::to_string(n) + ":i8,";
    CHECK(!is_shape(members + "}"));
}

TEST_CASE("hostile schemas and values cause errors rather than endless loops or stack overflows") {
    const auto run = [](const std::string& shape, const std::string& value) {
        const SchemaTree tree = SchemaTree::parse(shape).value();
        std::string to;
        const auto translation = detail::codec::SchemaResolver().resolve(tree, tree);
        return translation && translation->run(value, to);
    };
    const std::string huge = " 4611686018427387904)";
    CHECK(run("{a:array(()" + huge + ",}", ""));
    CHECK(!run("array(array(u16" + huge + huge, "abc"));
    CHECK(!run("(array(u8" + huge + ",array(u8" + huge + ",array(u8" + huge + ",array(u8" + huge + ",i8,)", "abc"));
    CHECK(!run("array(string" + huge, std::string(1'000, '\0')));
    CHECK(run(circle(1), std::string(200, '\1') + '\0'));
    CHECK(!run(circle(1), std::string(1'000'000, '\1') + '\0'));
    CHECK(run(circle(20), std::string(200, '\1') + '\0'));

    const SchemaTree old = SchemaTree::parse(circle(31)).value();
    const SchemaTree now = SchemaTree::parse(circle(30)).value();
    CHECK(detail::codec::SchemaResolver().resolve(old, now).error() == Errc::incompatible);
    CHECK(detail::codec::SchemaResolver().resolve(now, SchemaTree::parse(circle(3)).value()).has_value());
}
