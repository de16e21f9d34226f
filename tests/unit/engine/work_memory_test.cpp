// Tests how large operations divide their part of the memory budget.
#include <kvilt/database.hpp>
#include <kvilt/detail/collections/distinct_rows.hpp>
#include <kvilt/detail/engine/space/work_memory.hpp>
#include <kvilt/testing/memory_world.hpp>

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

TEST_CASE("the rows that a query remembers follow the memory budget") {
    for (const std::size_t budget : {1uz << 20, 1uz << 30}) {
        kvilt::testing::MemoryWorld world;
        const kvilt::Environment environment = world.environment();
        auto db = kvilt::Database::open("store", {.memory_bytes_max = budget, .environment = &environment}).value();
        kvilt::detail::collections::SeenRows seen(kvilt::detail::BackendAccess::backend(db), true);
        for (int n = 0; n < 5'000; ++n) seen.add(std::to_string(n));
        CHECK(seen.is_complete() == (budget == 1uz << 30));
    }
}
