// Checks that -ffast-math changes no stored bytes. This is a program of its own, because the flag affects inline
// functions and sets the CPU to flush subnormal numbers to zero.
#include <kvilt/codec/value_codec.hpp>
#include <kvilt/core/duration.hpp>
#include <kvilt/detail/codec/key_argument.hpp>

#include <doctest/doctest.h>

using namespace kvilt;

namespace {

template <class T>
T from_input(detail::codec::Bits<T> bits) {
    const volatile detail::codec::Bits<T> input = bits;
    bits = input;
    return std::bit_cast<T>(bits);
}

template <class T>
void check(detail::codec::Bits<T> bits, detail::codec::Bits<T> sorted) {
    CAPTURE(bits);
    const std::string expected = key<detail::codec::Bits<T>>(sorted);
    CHECK(key<T>(from_input<T>(bits)) == expected);
    CHECK(key<T>(KeyCodec<T>::decode(expected).value()) == expected);
    CHECK(std::bit_cast<detail::codec::Bits<T>>(
              ValueCodec<T>::decode(detail::ValueBytes<T>(from_input<T>(bits))).value()) == bits);
}

} // namespace

TEST_CASE("special numbers keep their keys and values") {
    check<double>(0, 0x8000'0000'0000'0000);
    check<double>(0x8000'0000'0000'0000, 0x8000'0000'0000'0000); // -0
    check<double>(1, 0x8000'0000'0000'0001);                     // subnormal
    check<double>(0x7ff0'0000'0000'0000, 0xfff0'0000'0000'0000); // infinity
    check<double>(0xfff0'0000'0000'0000, 0x000f'ffff'ffff'ffff);
    check<double>(0xfff8'0000'0000'0007, 0xffff'ffff'ffff'ffff); // NaN
    check<float>(0x8000'0000, 0x8000'0000);
    check<float>(0x8000'0001, 0x7fff'fffe);
    check<float>(0x7f80'0000, 0xff80'0000);
    check<float>(0x7fc0'0000, 0xffff'ffff);
    CHECK_FALSE(KeyCodec<float>::decode("\x7f\xff\xff\xff").ok()); // -0 is never a key
}

TEST_CASE("a subnormal float and the equal double find the same key") {
    const float narrow = from_input<float>(0x8000'0003);
    const double wide = from_input<double>(std::bit_cast<std::uint64_t>(-0x3p-149));
    std::string keys;
    detail::codec::fit_key<double>(keys, narrow);
    detail::codec::fit_key<float>(keys, wide);
    CHECK(keys == key<double>(wide) + key<float>(narrow));
}

TEST_CASE("a TTL that is infinite or NaN never expires") {
    for (const std::uint64_t bits : {0x7ff0'0000'0000'0000U, 0x7ff8'0000'0000'0000U})
        CHECK(Duration(std::chrono::duration<double>(from_input<double>(bits))).count() == Duration::max().count());
}
