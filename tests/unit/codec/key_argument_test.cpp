// Tests how arguments of other types convert to keys.
#include <kvilt/codec/value_codec.hpp>
#include <kvilt/detail/codec/key_argument.hpp>
#include <kvilt/detail/codec/schema_text.hpp>

#include <doctest/doctest.h>

#include "key_types.hpp"
#include <string_view>

using namespace kvilt;
using bank::Inverted;
using bank::Shouted;

namespace {

enum class Kind : std::uint8_t { url, user };
struct Entry {
    Kind kind = Kind::url;
    std::string text;
};

template <class T, class Argument>
std::optional<std::string> bytes_as(const Argument& argument) {
    std::string bytes;
    return detail::codec::append_key_as<T>(bytes, argument) ? std::optional(bytes) : std::nullopt;
}
template <class T>
std::string bytes_of(const T& key) {
    std::string bytes;
    KeyCodec<T>::append(bytes, key);
    return bytes;
}

} // namespace

TEST_CASE("an integer of another type converts to the key with the same value if one exists") {
    CHECK(bytes_as<std::uint64_t>(7) == bytes_of(std::uint64_t{7}));
    CHECK(bytes_as<std::int8_t>(std::uint64_t{127}) == bytes_of(std::int8_t{127}));
    CHECK(bytes_as<std::int64_t>(-1) == bytes_of(std::int64_t{-1}));
    CHECK(bytes_as<double>(2) == bytes_of(2.0));
    CHECK(!bytes_as<std::uint64_t>(-1));
    CHECK(!bytes_as<std::int8_t>(128));
    CHECK(!bytes_as<std::int32_t>(std::uint32_t{1} << 31));
    CHECK(!bytes_as<std::int64_t>(~std::uint64_t{0}));
    CHECK(!bytes_as<bool>(2));
}

TEST_CASE("all string types encode to the same key both alone and as a field") {
    const std::string zero("a\0b", 3);
    CHECK(bytes_as<std::string>("ann") == "ann");
    CHECK(bytes_as<std::string>(std::string_view(zero)) == zero);
    using Key = std::tuple<std::uint16_t, std::string>;
    CHECK(bytes_as<Key>(std::tuple(7, std::string_view(zero))) == bytes_of(Key(7, zero)));
    CHECK(bytes_as<Key>(std::tuple(7u, "ann")) == bytes_of(Key(7, "ann")));
    CHECK(!bytes_as<Key>(std::tuple(1 << 16, "ann")));
}

TEST_CASE("a tuple encodes like a struct with the same fields") {
    CHECK(bytes_as<Entry>(std::tuple(Kind::user, "ann")) == bytes_of(Entry{Kind::user, "ann"}));
}

TEST_CASE("a type with a user-defined codec is encoded by that codec") {
    CHECK(bytes_as<Inverted>(Inverted{1}) == "\xfe");
    using Key = std::tuple<Inverted, std::string>;
    CHECK(bytes_as<Key>(std::tuple(Inverted{1}, "a")) == bytes_of(Key(Inverted{1}, "a")));
}

TEST_CASE("the schema of a key names the types of its parts") {
    CHECK(detail::codec::key_schema_text_of<std::string>() == "string");
    CHECK(detail::codec::key_schema_text_of<Entry>() == "{kind:enum u8,text:string,}");
    CHECK(detail::codec::key_schema_text_of<std::tuple<Inverted, std::optional<std::int32_t>>>() ==
          "(user(descending),optional(i32),)");
    CHECK(detail::codec::key_schema_text_of<std::pair<std::vector<bool>, std::array<double, 12>>>() ==
          "(sequence(bool),array(f64 12),)");
    CHECK(detail::codec::value_schema_text_of<Entry>() == detail::codec::schema_text_of<Entry>());
}

TEST_CASE("a user-defined codec takes precedence over conversion to string_view") {
    CHECK(key<Shouted>(Shouted{"a"}) == "a!");
    CHECK(Bytes(detail::ValueBytes<Shouted>(Shouted{"a"})) == "a!");
    CHECK(bytes_as<Shouted>(Shouted{"a"}) == "a!");
}
