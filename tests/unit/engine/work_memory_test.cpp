// Tests how large operations divide their part of the memory budget.
#include <kvilt/database.hpp>
#include <kvilt/detail/collections/distinct_rows.hpp>
#include <kvilt/detail/collections/schema/batched_upgrade.hpp>
#include <kvilt/detail/collections/schema/row_backend.hpp>
#include <kvilt/detail/engine/space/work_memory.hpp>
#include <kvilt/secondary.hpp>
#include <kvilt/testing/memory_world.hpp>
#include <kvilt/transaction.hpp>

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

TEST_CASE("loans take only free work memory, and leave half of it to loads") {
    using kvilt::detail::engine::WorkMemory;
    const auto memory = std::make_shared<WorkMemory>(3200);
    WorkMemory::Share load(*memory);
    WorkMemory::Loan first(memory);
    {
        WorkMemory::Loan second(memory);
        CHECK(second.resize(1000) == 1000);
        CHECK(first.resize(1000) == 600);
        CHECK(load.resize(9999) == 1600);
    }
    CHECK(first.resize(0) == 0);
    CHECK(load.resize(9999) == 3200);
    CHECK(first.resize(9999) == 100);
    CHECK(WorkMemory::Loan(memory).resize(9999) == 0);
}

TEST_CASE("the queries of a store, its transactions and its later states draw on one budget") {
    using kvilt::detail::collections::SeenRows;
    const auto query = [](auto& store, int rows = 2'000) {
        auto seen = std::make_unique<SeenRows>(kvilt::detail::BackendAccess::backend(store), true);
        for (int n = 0; n < rows; ++n) seen->add(std::to_string(n));
        return seen;
    };
    std::unique_ptr<SeenRows> first; // outlives the stores
    kvilt::testing::MemoryWorld world;
    const kvilt::Environment environment = world.environment();
    const kvilt::DatabaseOptions options{.memory_bytes_max = 1uz << 20, .environment = &environment};
    auto db = kvilt::Database::open("store", options).value();
    first = query(db);
    CHECK(first->is_complete());
    CHECK(!query(db)->is_complete());
    CHECK(query(db, 100)->is_complete());
    kvilt::transact(db, [&](auto& transaction) { CHECK(!query(transaction)->is_complete()); }).value();
    first->forget();
    CHECK(query(db)->is_complete());

    auto secondary = kvilt::open_secondary("store", options).value();
    first = query(secondary);
    CHECK(first->is_complete());
    db.put("key", "value").value();
    db.flush().value();
    CHECK(secondary.refresh().value());
    CHECK(!query(secondary)->is_complete());
}

TEST_CASE("the chunks of concurrent upgrades draw on one budget") {
    using namespace kvilt::detail;
    kvilt::testing::MemoryWorld world;
    const kvilt::Environment environment = world.environment();
    auto db = kvilt::Database::open("store", {.memory_bytes_max = 1uz << 20, .environment = &environment}).value();
    for (int n = 0; n < 40; ++n) db.put("k" + std::to_string(n), std::string(4'096, 'v')).value();
    const collections::RowBackend backend(BackendAccess::backend(db).any());
    engine::WorkMemory::Loan first(work_memory_of(backend)), second(work_memory_of(backend));
    CHECK(collections::scan_chunk(backend, first, "k", {}).value().size() == 32);
    CHECK(collections::scan_chunk(backend, second, "k", {}).value().size() == 4);
}
