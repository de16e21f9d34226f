#include <kvilt/detail/core/containers/small_buffer.hpp>

#include <doctest/doctest.h>

#include <string>

TEST_CASE("a small buffer keeps its contents as it outgrows its inline storage") {
    for (std::size_t step = 0; step < 40; ++step) {
        kvilt::detail::SmallBuffer<16> buffer;
        std::string expected;
        for (char letter = 'a'; letter <= 'z'; ++letter) {
            const std::string part(step, letter);
            buffer.append(part.data(), part.size());
            buffer.push_back('-');
            expected += part + '-';
            REQUIRE(kvilt::Bytes(buffer) == expected);
        }
    }
}
