// Tests PagedArray.
#include <kvilt/detail/core/containers/paged_array.hpp>

#include <doctest/doctest.h>

#include <cerrno>

using namespace kvilt;

TEST_CASE("a paged array keeps its elements as it grows and moves, and unmaps them at the end") {
    constexpr std::uint64_t count = 100'000;
    void* address = nullptr;
    {
        detail::PagedArray<std::uint64_t> first;
        for (std::uint64_t n = 0; n < count; ++n) first.push_back(n);
        const detail::PagedArray<std::uint64_t> second = std::move(first);
        std::uint64_t matches = 0;
        for (const std::uint64_t n : second) matches += n == matches;
        CHECK(matches == count);
        address = const_cast<std::uint64_t*>(second.begin());
        REQUIRE(::msync(address, 1, MS_ASYNC) == 0);
    }
    const int error = ::msync(address, 1, MS_ASYNC) == -1 ? errno : 0;
    CHECK(error == ENOMEM);
}
