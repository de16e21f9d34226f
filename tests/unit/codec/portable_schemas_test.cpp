// Tests that schemas and enumerator names are the same with every compiler, standard library and signedness of char.
#include <kvilt/core/node_id.hpp>
#include <kvilt/detail/codec/value_type.hpp>

#include <doctest/doctest.h>

#include <chrono>

using namespace kvilt;

namespace {

template <class Enum>
std::string enumerators_of() {
    const auto type = detail::codec::describe_value_type<Enum>();
    std::string text;
    for (const auto& one : type.enums.front().enumerators)
        text += one.name + '=' + std::to_string(static_cast<std::int64_t>(one.number)) + ' ';
    return text;
}

enum class Ranged { too_low = -129, low = -128, zero = 0, alias = 0, high = 255, too_high = 257, bit = 1 << 20 };
enum Unscoped : std::uint16_t { unscoped_one = 1, unscoped_all = 0xffff };
enum Unfixed { unfixed };
enum class Letter : char { comma = ',', z = 'z', high = '\xf0' };
enum class Switch : bool { on = true };
enum class Huge : std::uint64_t { top = std::uint64_t{1} << 63 };
template <class, char>
struct Outer {
    enum class Inner : std::int8_t { minus = -1, two = 2 };
};

namespace registry {
struct NodeId {
    std::string name;
};
} // namespace registry

} // namespace

TEST_CASE("enumerators are found within the documented range") {
    enum class Local { first, second };
    CHECK(enumerators_of<Local>() == "first=0 second=1 ");
    CHECK(enumerators_of<Ranged>() == "zero=0 high=255 low=-128 bit=1048576 ");
    CHECK(enumerators_of<Unscoped>() == "unscoped_one=1 unscoped_all=65535 ");
    CHECK(enumerators_of<Letter>() == "comma=44 z=122 high=240 ");
    CHECK(enumerators_of<Switch>() == "on=1 ");
    CHECK(enumerators_of<Huge>() == "top=-9223372036854775808 ");
    CHECK(enumerators_of<Outer<std::pair<int, int>, '>'>::Inner>() == "two=2 minus=-1 ");
    CHECK(enumerators_of<std::errc>() == "");
    CHECK(detail::codec::describe_value_type<Ranged>().enums.front().name.ends_with("Ranged"));
}

TEST_CASE("types that differ between platforms have one schema or cannot be stored") {
    CHECK(
        detail::codec::schema_text_of<std::tuple<long, long long, char, std::chrono::minutes, std::chrono::hours>>() ==
        "(i64,i64,char,duration(60/1:i64),duration(3600/1:i64),)");
    CHECK(detail::codec::schema_text_of<
              std::variant<std::string, std::byte, std::vector<Letter>, std::vector<std::string>>>() ==
          "variant(string|byte=enum u8|vector.Letter=sequence(enum char)|sequence(string)|)");
    CHECK(ValueCodec<std::chrono::system_clock::time_point>::has_library_ticks);
    CHECK(ValueCodec<std::chrono::sys_days>::has_library_ticks);
    CHECK(ValueCodec<std::chrono::years>::has_library_ticks);
    CHECK(!detail::codec::PartOfValue<wchar_t>);
    CHECK(!detail::codec::PartOfValue<std::wstring>);
    CHECK(!detail::codec::PartOfValue<long double>);
    CHECK(!detail::codec::PartOfValue<Unfixed>);
    CHECK(!detail::codec::PartOfValue<std::chrono::file_clock::time_point>);
}

TEST_CASE("the qualifier of a kvilt type does not depend on the release") {
    CHECK(detail::codec::schema_text_of<std::variant<NodeId, registry::NodeId>>() ==
          "variant(NodeId.kvilt={number:u32,}|NodeId.registry={name:string,}|)");
}
