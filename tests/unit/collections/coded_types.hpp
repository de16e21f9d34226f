// Types with user-defined codecs that differ only in their names. They are in a header, so that the test that uses them
// can be part of a unity build.
#pragma once

#include <kvilt/core/codec.hpp>

#include <string>
#include <string_view>

namespace collections_test {

inline constexpr std::string_view codec_names[] = {"", "plain", "other"};

template <std::size_t name>
struct Coded {
    std::string text{};
    bool operator==(const Coded&) const = default;
};
using Unnamed = Coded<0>; // as in kvilt 0.13, which did not require a name
using Plain = Coded<1>;
using Other = Coded<2>;

template <std::size_t name>
struct CodedCodec {
    static constexpr std::string_view schema = codec_names[name];
    // Assigns instead of appending, which kvilt must tolerate.
    static void append(std::string& to, const Coded<name>& coded) { to = coded.text; }
    static kvilt::Result<Coded<name>> decode(kvilt::Bytes bytes) { return Coded<name>{std::string(bytes)}; }
};

} // namespace collections_test

template <std::size_t name>
struct kvilt::KeyCodec<collections_test::Coded<name>> : collections_test::CodedCodec<name> {};
template <std::size_t name>
struct kvilt::ValueCodec<collections_test::Coded<name>> : collections_test::CodedCodec<name> {};
