#include <kvilt/detail/core/containers/pages.hpp>

#include <doctest/doctest.h>

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <vector>

using namespace kvilt;

TEST_CASE("pages are zeroed and aligned regardless of their source and of reuse") {
    for (int round = 0; round < 3; ++round) {
        std::vector<kvilt::detail::ZeroedPages> all; // keeps them, so that blocks begin at various addresses
        for (const std::size_t bytes : {std::size_t{1}, std::size_t{4096}, std::size_t{5000}, std::size_t{64_KiB},
                                        std::size_t{128_KiB - 4096}, std::size_t{128_KiB}, std::size_t{3_MiB}}) {
            const kvilt::detail::ZeroedPages& pages = all.emplace_back(bytes);
            CHECK(pages.bytes() >= bytes);
            CHECK(pages.bytes() % 4096 == 0);
            CHECK(reinterpret_cast<std::uintptr_t>(pages.data()) % 128 == 0);
            CHECK(std::all_of(pages.data(), pages.data() + pages.bytes(), [](char byte) { return byte == 0; }));
        }
        for (const kvilt::detail::ZeroedPages& pages : all) std::memset(pages.data(), 'x', pages.bytes());
    }
}

TEST_CASE("pages keep their contents when moved and an empty allocation needs no pages") {
    for (const std::size_t bytes : {std::size_t{4_KiB}, std::size_t{1_MiB}}) {
        kvilt::detail::ZeroedPages first(bytes);
        *first.data() = 'a';
        kvilt::detail::ZeroedPages second(std::move(first));
        CHECK(*second.data() == 'a');
        kvilt::detail::ZeroedPages third(2 * bytes);
        third = std::move(second);
        CHECK(*third.data() == 'a');
        CHECK(third.bytes() == bytes);
        third = kvilt::detail::ZeroedPages(bytes); // allocated before the old pages are freed
        CHECK(kvilt::detail::ZeroedPages(bytes).data() != third.data());
        third = kvilt::detail::ZeroedPages{};
        CHECK(third.data() == nullptr);
        CHECK(third.bytes() == 0);
    }
    CHECK(kvilt::detail::ZeroedPages(0).data() == nullptr);
}
