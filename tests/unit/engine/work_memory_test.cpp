// Tests how large operations divide their part of the memory budget.
#include <kvilt/detail/engine/space/work_memory.hpp>

#include <doctest/doctest.h>

TEST_CASE("shares of the work memory even out as operations start and end") {
    using kvilt::detail::engine::WorkMemory;
    WorkMemory memory(3200);
    WorkMemory::Share first(memory);
    CHECK(first.resize(10) == 10);
    CHECK(first.resize(9999) == 3200);
    {
        WorkMemory::Share second(memory);
        CHECK(second.resize(9999) == 100);
        CHECK(first.resize(9999) == 1600);
        CHECK(second.resize(9999) == 1600);
    }
    CHECK(first.resize(9999) == 3200);
}
