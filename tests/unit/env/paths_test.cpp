#include <kvilt/core/path.hpp>
#include <kvilt/env/file_system.hpp>

#include <doctest/doctest.h>

#include <filesystem>

using namespace kvilt;
using namespace kvilt::ext;

TEST_CASE("paths are split and joined") {
    using namespace kvilt::detail;
    CHECK(join_path("a/b", "c") == "a/b/c");
    CHECK(file_name_of("a/b/c") == "c");
    CHECK(file_name_of("c") == "c");
    CHECK(directory_of("a/b/c") == "a/b");
    CHECK(directory_of("c") == "");
    CHECK(first_directory_of("a/b/c") == "a");
    CHECK(without_final_separators("/a//") == "/a");
    CHECK(without_final_separators("//") == "/");
    CHECK(respelled("/a") == "/./a");
    CHECK(respelled("a") == "./a");
    CHECK(load_path("/moved", store_path("/store", "/store/node")) == "/moved/node");
    CHECK(store_path("/store/", "/store/n") == "./n");
    CHECK(store_path("/store", "/store/") == "/store/");
    CHECK(load_path("/", "./node") == "/node");
    CHECK(load_path("/moved", "/disk/node") == "/disk/node");
    CHECK(lexically_normal("/a/./b/../c/") == "/a/c");
}

TEST_CASE("a Path converts from every kind of string") {
    const std::string text = "größe 中 𝄞";
    CHECK(Path(std::string_view(text)) == text);
    CHECK(Path(u8"größe 中 𝄞") == text);
    CHECK(Path(L"größe 中 𝄞") == text);
    CHECK(Path(std::filesystem::path(text)) == text);
    CHECK(Path(std::filesystem::directory_entry(".")) == ".");
    CHECK(!std::is_convertible_v<int, Path>);
}

TEST_CASE("every sequence of UTF-16 units survives the conversion to UTF-8") {
    constexpr char16_t units[] = {1, 0x7f, 0x80, 0x7ff, 0x800, 0xd7ff, 0xd800, 0xdbff, 0xdc00, 0xdfff, 0xe000, 0xffff};
    for (const char16_t first : units)
        for (const char16_t second : units) {
            const std::u16string name{first, second};
            std::string text;
            kvilt::detail::append_utf8(text, std::u16string_view(name));
            std::u16string again;
            CHECK(kvilt::detail::append_utf16(again, text));
            CHECK((again == name));
        }
    std::u16string wide;
    CHECK((kvilt::detail::append_utf16(wide, "ß𝄞") && wide == u"ß𝄞"));
}

TEST_CASE("malformed UTF-8 is rejected") {
    for (const Bytes text : {Bytes("\x80"), Bytes("\xc3"), Bytes("\xc3x"), Bytes("\xc0\xaf"), Bytes("\xe0\x80\xaf"),
                             Bytes("\xf4\x90\x80\x80"), Bytes("\xf8\x88\x80\x80\x80"), Bytes("a\0b", 3)}) {
        std::u16string wide;
        CHECK(!kvilt::detail::append_utf16(wide, text));
    }
}
