// Tests how often a store whose files are not in the page cache would wait for its disk.
#include <kvilt/database.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include <set>
#include <string>

namespace read_ahead {

using namespace kvilt;
using namespace kvilt::testing;

constexpr int count = 20'000;
std::string key_of(int n) { return "key" + std::to_string(100'000 + n); }
std::string value_of(int n) { return std::string(200, static_cast<char>('a' + n % 26)); }

// One SSTable behind a page cache that starts empty and reads nothing ahead.
struct ColdStore {
    ColdStore() {
        auto filled = open();
        for (int n = 0; n < count; ++n) filled.put(key_of(n), value_of(n)).value();
        filled.flush().value();
        filled.close().value();
        world.on_call([this](const Call& call) {
            if (call.kind != CallKind::read || !call.done || !call.path.contains("table-")) return;
            const std::size_t before = pages.size();
            for (auto page = call.offset / 4096; page * 4096 < call.offset + call.bytes; ++page) pages.insert(page);
            waits += pages.size() > before;
        });
    }
    Database open() { return Database::open("db", {.environment = &environment}).value(); }

    std::set<std::uint64_t> pages{};
    std::size_t waits = 0;
    MemoryWorld world{};
    const Environment environment = world.environment();
};

TEST_CASE_FIXTURE(ColdStore, "a reverse scan reads many blocks at a time") {
    const Database store = open();
    int n = count;
    for (const auto& [key, value] : store.scan().reverse()) {
        --n;
        REQUIRE((key == key_of(n) && value == value_of(n)));
    }
    CHECK(n == 0);
    REQUIRE(pages.size() > 1'000);
    CHECK(waits < pages.size() / 10);
}

TEST_CASE_FIXTURE(ColdStore, "scattered gets read nothing ahead") {
    const Database store = open();
    REQUIRE(store.get(key_of(0)).value() == value_of(0));
    const std::uint64_t before = world.calls(CallKind::read);
    for (int n = count - 1; n > 0; n -= count / 50) REQUIRE(store.get(key_of(n)).value() == value_of(n));
    CHECK(world.calls(CallKind::read) - before <= 50);
}

} // namespace read_ahead
