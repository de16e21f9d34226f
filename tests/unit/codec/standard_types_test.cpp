// Tests the optional codecs: Descending, CaseInsensitive, paths and calendar types.
#include <kvilt/codec/calendar.hpp>
#include <kvilt/codec/case_insensitive.hpp>
#include <kvilt/codec/descending.hpp>
#include <kvilt/codec/path.hpp>
#include <kvilt/testing/laws/codec.hpp>

#include <doctest/doctest.h>

using namespace kvilt;
using namespace kvilt::testing;
namespace cal = std::chrono;

namespace {

using FilePath = std::filesystem::path;

// Checks T as a whole key, as the first part of a key, and as a value.
template <class T>
void scrub_intervalwhere(const std::vector<T>& samples) {
    CHECK(laws::check_key_codec(samples) == "");
    std::vector<std::pair<T, char>> pairs;
    for (const T& sample : samples) pairs.insert(pairs.end(), {{sample, '\0'}, {sample, '\x7f'}});
    CHECK(laws::check_key_codec(pairs) == "");
    CHECK(laws::check_value_codec(samples) == "");
    CHECK(laws::check_value_codec(pairs) == "");
}

template <class T>
std::string stored_value(const T& value) {
    return std::string(Bytes(detail::ValueBytes<T>(value)));
}

} // namespace

TEST_CASE("descending keys sort in reverse") {
    scrub_intervalwhere<Descending<std::int64_t>>({INT64_MIN, -256, -1, 0, 1, 255, 256, INT64_MAX});
    scrub_intervalwhere<Descending<std::string>>({"", std::string(1, 0), std::string("a\0", 2), "a", "aa", "\xff"});
    CHECK(laws::check_key_codec<Descending<std::vector<int>>>(
              {std::vector<int>(), std::vector{0}, std::vector{0, 1}}) == "");
    CHECK(key<Descending<int>>(2) < key<Descending<int>>(1));
}

TEST_CASE("case-insensitive keys fold only ASCII letters") {
    scrub_intervalwhere<CaseInsensitive>(
        {"", "@", "A", "a", "aB", "Ab", "Z", "[", "_", "z", "{", "\xc3\x84", "\xc3\xa4"});
    CHECK(key<CaseInsensitive>("@AZ[\xc3\x84") == "@az[\xc3\x84");
}

TEST_CASE("path keys compare as paths do") {
    scrub_intervalwhere<FilePath>({"", "/", "/a", "/a/", ".", "a", "a/", "a//b", "a/b", "a/./b", "a-b", "a.b", "\xff"});
    const auto is_below = [](const char* directory, const char* file) {
        std::string start;
        KeyCodec<FilePath>::append_prefix(start, directory);
        return key<FilePath>(file).starts_with(start);
    };
    CHECK((is_below("a", "a") && is_below("a/", "a/b") && is_below("/", "/a") && is_below("", "/a")));
    CHECK((!is_below("a", "ab") && !is_below("a", "/a") && !is_below("/", "a")));
}

TEST_CASE("calendar keys sort chronologically") {
    scrub_intervalwhere<cal::year_month_day>({cal::year::min() / 1 / 1, cal::year(-1) / 12 / 31,
                                              cal::year(2026) / 1 / 31, cal::year(2026) / 2 / 30,
                                              cal::year::max() / 12 / 31});
    CHECK(laws::check_key_codec<cal::year>({cal::year(-1), cal::year(0), cal::year(256)}) == "");
    CHECK(laws::check_key_codec<cal::month>({cal::January, cal::December}) == "");
    CHECK(laws::check_key_codec<cal::day>({cal::day(1), cal::day(31)}) == "");
    CHECK(laws::check_key_codec<cal::year_month>({cal::year(2025) / 12, cal::year(2026) / 1}) == "");
    CHECK(laws::check_key_codec<cal::month_day>({cal::January / 31, cal::February / 1}) == "");
    CHECK(laws::check_key_codec<cal::local_days>({cal::local_days(cal::days(-1)), cal::local_days()}) == "");
    const auto from_monday = [](cal::weekday a, cal::weekday b) { return a.iso_encoding() < b.iso_encoding(); };
    CHECK(laws::check_key_codec<cal::weekday>({cal::Monday, cal::Thursday, cal::Sunday}, 1, from_monday) == "");
}

TEST_CASE("the optional codecs have the documented formats") {
    using namespace std::string_literals;
    CHECK(key<Descending<std::uint16_t>>(0x1234) == "\xed\xcb");
    CHECK(key<Descending<std::string>>("a") == "\x9e\xff\xfe");
    CHECK(key<FilePath>("/a/b") == "\1a\0\1b\0\1"s);
    CHECK(key<cal::year_month_day>(cal::year(2026) / 12 / 27) == "\x87\xea\x0c\x1b");
    CHECK(detail::codec::key_schema_text_of<std::tuple<Descending<CaseInsensitive>, FilePath, cal::year_month_day>>() ==
          "(user(kvilt descending user(kvilt case-insensitive)),user(kvilt path),{year_month_day:(i16,u8,u8,),},)");
    CHECK(detail::codec::schema_text_of<cal::local_seconds>() == "{local_time:duration(1/1:i64),}");

    CHECK(stored_value(FilePath("a//b")) == "a//b");
    CHECK(stored_value(Descending<CaseInsensitive>("Ann")) == "Ann");
    CHECK(stored_value(Descending<int>(7)) == stored_value(7));
    CHECK(stored_value(std::pair<FilePath, CaseInsensitive>("a", "B")) == stored_value(std::pair("a"s, "B"s)));
}
