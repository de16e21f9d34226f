#include <kvilt/codec/key_codec.hpp>
#include <kvilt/codec/key_range.hpp>
#include <kvilt/core/range.hpp>
#include <kvilt/testing/laws/codec.hpp>

#include <doctest/doctest.h>

#include "key_types.hpp"
#include "samples.hpp"
#include <cmath>

using namespace kvilt;
using namespace kvilt::testing;
using bank::Backward;

namespace {

template <class T>
std::string key_of(const T& key) {
    return kvilt::key<T>(key);
}

template <class T>
void check(std::size_t count = 60) {
    CHECK(laws::check_key_codec(samples::of<T>(count), samples::seed()) == "");
}

} // namespace

TEST_CASE("numeric keys sort numerically") {
    MESSAGE("KVILT_SEED=", samples::seed());
    check<bool>(10);
    check<std::int8_t>(120);
    check<std::uint8_t>(120);
    check<std::int16_t>();
    check<std::uint16_t>();
    check<std::int32_t>();
    check<std::uint32_t>();
    check<std::int64_t>();
    check<std::uint64_t>();
    check<float>(120);
    check<double>(120);
}

TEST_CASE("composite keys sort by their fields") {
    check<std::string>();
    check<std::tuple<std::string, std::string>>(100);
    check<std::tuple<std::optional<std::string>, std::int16_t, bool>>(100);
    check<std::pair<std::vector<std::string>, std::array<std::int8_t, 2>>>(100);
    check<std::vector<std::vector<std::uint8_t>>>();
    check<bank::Position>(100);
    check<std::tuple<bank::Day, std::string>>(100);
    using bank::Currency;
    CHECK(laws::check_key_codec(std::vector{Currency::euro, Currency::franc, Currency::yen}) == "");
}

TEST_CASE("doubles sort correctly; both zeros are one key; all NaNs are one key that sorts last") {
    using Limits = std::numeric_limits<double>;
    const std::vector<double> ascending{
        -Limits::infinity(),  Limits::lowest(), -1,  -Limits::min(), -Limits::denorm_min(), 0,
        Limits::denorm_min(), Limits::min(),    1.5, Limits::max(),  Limits::infinity()};
    CHECK(laws::check_key_codec(ascending) == "");
    CHECK(key_of(-0.0) == key_of(0.0));
    CHECK(key_of(std::nan("1")) == key_of(-std::nan("2")));
    CHECK(key_of(std::nan("")) > key_of(Limits::infinity()));
    CHECK(std::isnan(KeyCodec<double>::decode(key_of(std::nan(""))).value()));
}

TEST_CASE("a prefix of leading fields selects exactly the keys that start with them") {
    using Key = std::tuple<std::string, std::int8_t, std::string>;
    const auto keys = samples::of<Key>(150);
    std::size_t inside = 0;
    for (const auto& [a, b, c] : keys) {
        const Range one = keys_with<Key>(a);
        const Range two = keys_with<Key>(a, int{b});
        const Range begun = prefix<Key>(a, b, c.substr(0, 1));
        for (const Key& key : keys) {
            const bool begins_one = std::get<0>(key) == a;
            const bool begins_two = begins_one && std::get<1>(key) == b;
            REQUIRE(one.contains(key_of(key)) == begins_one);
            REQUIRE(two.contains(key_of(key)) == begins_two);
            REQUIRE(begun.contains(key_of(key)) == (begins_two && std::get<2>(key).starts_with(c.substr(0, 1))));
            inside += begins_two ? 1 : 0;
        }
    }
    CHECK(inside >= keys.size());
    CHECK(keys_with<Key>("eu", 300).empty());
    using Words = std::vector<std::string>;
    CHECK(prefix<Words>("a", "b").contains(key<Words>({"a", "bc", "d"})));
    CHECK_FALSE(keys_with<Words>("a", "b").contains(key<Words>({"a", "bc", "d"})));
    static_assert(detail::HasTerminator<Key> && detail::HasTerminator<Words> && !detail::HasTerminator<bank::Day>);
    CHECK(prefix(key_of(std::tuple("eu", std::int8_t{7}))).contains(key_of(Key("eu", 7, "anything"))));
    CHECK_FALSE(prefix(key_of(std::tuple("eu", std::int8_t{7}))).contains(key_of(Key("eux", 7, ""))));
    CHECK(prefix(key_of(bank::Day{2024, 2})).contains(key_of(std::tuple(bank::Day{2024, 2}, 1))));
}

TEST_CASE("encoded keys match the documented format") {
    CHECK(key_of(std::uint16_t{0x1234}) == "\x12\x34");
    CHECK(key_of(std::int32_t{-1}) == "\x7f\xff\xff\xff");
    CHECK(key_of(1.0) == std::string("\xbf\xf0\0\0\0\0\0\0", 8));
    CHECK(key_of(std::string("a\0b", 3)) == std::string("a\0b", 3));
    CHECK(key_of(std::tuple(std::string("a\0b", 3), true)) == std::string("a\0\xff"
                                                                          "b\0\1\1",
                                                                          7));
    CHECK(key_of(std::vector<std::uint8_t>{5, 6}) == std::string("\1\5\1\6\0", 5));
    CHECK(key_of(std::optional<bool>()) == std::string("\0", 1));
    CHECK(key_of(bank::Position{"ann", 9}) == std::string("ann\0\1\0\0\0\x09", 9));
}

TEST_CASE("a user-defined key codec works alone and inside composite keys") {
    const auto versions = std::vector<bank::Version>{{0}, {9}, {10}, {11}, {200}, {1000}};
    CHECK(laws::check_key_codec(versions) == "");
    CHECK(key_of(bank::Version{42}) == "vc42");
    std::vector<std::tuple<bank::Version, std::string>> pairs;
    for (const auto& version : versions)
        for (const char* text : {"", "a", "b"}) pairs.emplace_back(version, text);
    CHECK(laws::check_key_codec(pairs) == "");
}

TEST_CASE("the laws catch a codec that breaks the order") {
    CHECK(laws::check_key_codec(std::vector<Backward>{{1}, {256}})
              .starts_with("the encoding does not preserve the order of keys"));
}

TEST_CASE("the laws catch a codec that loses part of a key") {
    CHECK(laws::check_key_codec(std::vector<bank::Truncated>{{256}}) ==
          "a key changes in an encode/decode round trip (samples 0 and 0)");
}

TEST_CASE("types without a codec cannot be keys") {
    static_assert(detail::CodableKey<const char*> && detail::CodableKey<std::string_view> &&
                  detail::CodableKey<char[4]>);
    static_assert(detail::CodableKey<char> && detail::CodableKey<bank::Currency> && !detail::CodableKey<bank::Loose>);
    static_assert(!detail::CodableKey<bank::Unknown> && !detail::CodableKey<std::tuple<int, bank::Unknown>>);
    static_assert(!detail::CodableKey<long double> && !detail::CodableKey<wchar_t> && !detail::CodableKey<int*>);
    const auto refused = KeyCodec<std::uint32_t>::decode("abc");
    REQUIRE_FALSE(refused.ok());
    CHECK(refused.error().message() == "decode key: incompatible: 3 bytes are not a valid key of the requested type: "
                                       "read the key with the type that wrote it");
}
