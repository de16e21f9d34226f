#include <kvilt/codec/value_codec.hpp>
#include <kvilt/core/batch.hpp>
#include <kvilt/testing/laws/codec.hpp>

#include <doctest/doctest.h>

#include "samples.hpp"
#include "value_types.hpp"
#include <cmath>
#include <deque>
#include <unordered_map>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

template <class T>
std::string value_of(const T& value) {
    return std::string(Bytes(detail::ValueBytes<T>(value)));
}

template <class T>
void check(std::size_t count = 40) {
    CHECK(laws::check_value_codec(samples::of<T>(count), samples::seed()) == "");
}

template <class T>
Errc code_of(const Result<T>& result) {
    return result.ok() ? Errc{} : result.error().code;
}

template <class T>
std::string body_of(const T& value) {
    return value_of(value).substr(4);
}

} // namespace

TEST_CASE("scalars round-trip") {
    MESSAGE("KVILT_SEED=", samples::seed());
    check<bool>();
    check<char>();
    check<std::int8_t>();
    check<std::uint16_t>();
    check<std::int32_t>();
    check<std::uint64_t>();
    check<float>();
    check<double>();
    CHECK(laws::check_value_codec(std::vector{shop::State::open, shop::State::paid}) == "");
    CHECK(std::isnan(ValueCodec<double>::decode(value_of(std::nan(""))).value()));
    CHECK(std::signbit(ValueCodec<double>::decode(value_of(-0.0)).value()));
}

TEST_CASE("composite values round-trip and corrupt ones are never read out of bounds") {
    check<std::vector<std::string>>();
    check<std::map<std::string, std::vector<std::uint32_t>>>();
    check<std::set<std::int16_t>>();
    check<std::optional<std::optional<std::string>>>();
    check<std::variant<std::string, std::int32_t, std::vector<bool>>>();
    check<std::pair<std::array<std::string, 2>, std::tuple<std::int8_t>>>();
    check<shop::Item>();
    check<shop::Order>(25);
    CHECK(laws::check_value_codec(std::vector<std::deque<int>>{{}, {1, 2, 3}}) == "");
    CHECK(laws::check_value_codec(std::vector<std::unordered_map<int, std::string>>{{}, {{1, "a"}, {2, "b"}}}) == "");
}

TEST_CASE("strings are stored without an encoding") {
    CHECK(value_of(std::string("abc")) == "abc");
    CHECK(value_of("abc") == "abc");
    CHECK(value_of(std::string_view("a\0c", 3)) == std::string_view("a\0c", 3));
    CHECK(ValueCodec<std::string>::decode("abc").value() == "abc");
}

TEST_CASE("a value with another schema is rejected and the error names the requested type") {
    const auto refused = ValueCodec<shop::Item>::decode(value_of(shop::OldItem{"tea"}));
    REQUIRE_FALSE(refused);

    CHECK(refused.error().message() ==
          "decode value: incompatible: the stored value is not of type {name:string,cents:i64,}: read it with the type "
          "that wrote it, or, if it is in a map or table, reopen the collection");
    CHECK(code_of(ValueCodec<std::int32_t>::decode(value_of(std::uint32_t{5}))) == Errc::incompatible);
    CHECK(code_of(ValueCodec<std::uint8_t>::decode(value_of(shop::State::paid))) == Errc::incompatible);
    CHECK(code_of(ValueCodec<shop::Item>::decode("a string")) == Errc::incompatible);
    CHECK(code_of(ValueCodec<shop::Item>::decode("")) == Errc::incompatible);
    CHECK(code_of(ValueCodec<std::int32_t>::decode("120")) == Errc::incompatible);
}

TEST_CASE("a struct can be renamed but its fields cannot") {
    CHECK(ValueCodec<shop::Item>::schema == ValueCodec<shop::Thing>::schema);
    CHECK(ValueCodec<shop::Thing>::decode(value_of(shop::Item{"tea", 250})).value().cents == 250);
}

TEST_CASE("a plain struct needs no macro") {
    CHECK(laws::check_value_codec(samples::of<shop::Plain>(shortened(200))) == "");
    CHECK(detail::codec::schema_text_of<shop::Plain>() ==
          "{text_:string,note:optional(string),either:variant(Nothing={}|string|Item={name:string,cents:i64,}|),"
          "counts:map(string i32),bytes:array(u8 3),both:(i32,string,),state:(bool,enum u8,),size:u64,"
          "lines:sequence(sequence(string)),items:map(i32 {name:string,cents:i64,}),nothing:{},a:char,b:char,"
          "c:f64,d2:f64,e:f64,}");
    struct Local {
        int number_in_a_function = 0;
    };
    CHECK(detail::codec::schema_text_of<Local>() == "{number_in_a_function:i32,}");
}

TEST_CASE("encoded values and schemas match the documented format") {
    CHECK(detail::codec::schema_text_of<shop::Order>() ==
          "{id:u64,items:sequence({name:string,cents:i64,}),tags:map(string set(i32)),"
          "extra:variant(()|f64|Item={name:string,cents:i64,}|),discount:optional((f32,bool,)),counts:array(u16 3),"
          "flags:sequence(bool),codes:sequence(u32),rest:(char,i8,),}");
    CHECK(ValueCodec<shop::Order>::schema == 3'503'656'790);
    CHECK(ValueCodec<shop::Order>::unnamed_schema == 3'238'401'628); // as in kvilt 0.6
    CHECK(ValueCodec<std::int32_t>::schema == 28'516'956);
    CHECK(detail::codec::schema_text_of<shop::State>() == "enum u8");
    CHECK(body_of(std::int32_t{-2}) == "\xfe\xff\xff\xff");
    CHECK(body_of(shop::Item{"tea", 3}) == std::string("\3tea\3\0\0\0\0\0\0\0", 12));
    CHECK(body_of(std::vector<std::uint16_t>{1, 2}) == std::string("\2\1\0\2\0", 5));
    CHECK(body_of(std::map<std::string, bool>{{"a", true}}) == "\1\1a\1");
    CHECK(body_of(std::optional<char>('x')) == "\1x");
    CHECK(body_of(std::variant<bool, char>('x')) == "\1x");
}

TEST_CASE("a value with a missing or an extra byte is corrupt") {
    for (const shop::Order& order : samples::of<shop::Order>(10)) {
        std::string bytes = value_of(order);
        CHECK(code_of(ValueCodec<shop::Order>::decode(Bytes(bytes).substr(0, bytes.size() - 1))) == Errc::corruption);
        CHECK(code_of(ValueCodec<shop::Order>::decode(bytes + '\0')) == Errc::corruption);
    }
}

TEST_CASE("a count that is larger than the remaining bytes is corrupt and allocates nothing") {
    std::string bytes = value_of(std::vector<std::uint64_t>{});
    bytes.pop_back();
    detail::coding::append_varint(bytes, std::uint64_t{1} << 60);
    CHECK(code_of(ValueCodec<std::vector<std::uint64_t>>::decode(bytes)) == Errc::corruption);
    std::string doubled = value_of(std::set<char>{'a', 'b'});
    doubled.back() = 'a';
    CHECK(code_of(ValueCodec<std::set<char>>::decode(doubled)) == Errc::corruption);
}

TEST_CASE("a user-defined value codec works alone and inside other values") {
    CHECK(value_of(shop::Point{3, -4}) == "3/-4");
    CHECK(laws::check_value_codec(std::vector<shop::Point>{{0, 0}, {-7, 12}}) == "");
    const std::vector<std::vector<shop::Point>> lines{{{1, 2}, {3, 4}}, {}};
    CHECK(laws::check_value_codec(lines) == "");
    CHECK(detail::codec::schema_text_of<std::vector<shop::Point>>() == "sequence(user(point 1))");
    std::string damaged = value_of(lines[0]);
    damaged.back() = 'x';
    CHECK(ValueCodec<std::vector<shop::Point>>::decode(damaged).error().message() ==
          "decode point: corruption: a point is x/y, not \"3/x\"");
}

TEST_CASE("a struct may be recursive") {
    CHECK(detail::codec::schema_text_of<shop::Tree>() == "{name:string,children:sequence(^1),}");
    CHECK(detail::codec::schema_text_of<shop::Town>() == "{roads:map(string {to:sequence(^2),length:f64,}),}");
    CHECK(detail::codec::schema_text_of<shop::Edge>() == "{to:sequence({roads:map(string ^2),}),length:f64,}");
    CHECK(detail::codec::schema_text_of<std::pair<shop::Tree, shop::Tree>>() ==
          "({name:string,children:sequence(^1),},{name:string,children:sequence(^1),},)");
    const shop::Tree tree{"a", {{"b", {{"c", {}}}}, {"d", {}}}};
    CHECK(laws::check_value_codec(std::vector{tree, shop::Tree{}, tree.children[0]}) == "");
}

TEST_CASE("a recursive value that is nested too deeply is neither encoded nor decoded") {
    shop::Tree tree;
    for (std::size_t level = 1; level < detail::codec::value_levels_max; ++level) {
        shop::Tree outer;
        outer.children.push_back(std::move(tree));
        tree = std::move(outer);
    }
    const std::string deepest = value_of(tree);
    CHECK(ValueCodec<shop::Tree>::decode(deepest).value() == tree);
    shop::Tree deeper;
    deeper.children.push_back(tree);
    CHECK_THROWS_WITH((void)value_of(deeper), "encode value: invalid argument: the value is nested more than 128 "
                                              "levels deep: store its parts under separate keys");
    CHECK(value_of(tree) == deepest); // the levels are counted anew

    std::string damaged = deepest.substr(0, 4);
    for (int level = 0; level < 100'000; ++level) damaged += std::string("\0\1", 2);
    CHECK(code_of(ValueCodec<shop::Tree>::decode(damaged)) == Errc::corruption);
}

TEST_CASE("batches accept typed keys and values") {
    Batch batch;
    batch.put("tea", shop::Item{"tea", 250});
    batch.for_each([](const LogRecord& record) {
        CHECK(record.key() == "tea");
        CHECK(ValueCodec<shop::Item>::decode(record.value()).value().cents == 250);
    });
}

TEST_CASE("types without a codec cannot be values") {
    static_assert(detail::CodableValue<shop::Order> && detail::CodableValue<const char*> &&
                  detail::CodableValue<char[3]>);
    static_assert(!detail::CodableValue<shop::Unknown> && !detail::CodableValue<std::vector<shop::Unknown>>);
    static_assert(!detail::CodableValue<std::map<int, shop::Unknown>> && !detail::CodableValue<int*> &&
                  !detail::CodableValue<long double>);
    static_assert(!detail::CodableValue<shop::OneMoreThanPlain> && !detail::CodableValue<shop::WithArray>);
    static_assert(!detail::CodableValue<std::vector<std::string_view>>); // the views would dangle after a read
}
