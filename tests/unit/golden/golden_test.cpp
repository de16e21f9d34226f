// Checks that files in every format version stay readable, whether version 0.1.0 or the current code wrote them, and
// that the bytes kvilt writes do not change unnoticed. See docs/formats/README.md.
#include <doctest/doctest.h>

#include "../../golden/stores.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using golden::copy_of, golden::Pairs, golden::pairs_of;

namespace {

const std::string by_0_1_0 = "v1";    // never change these files
const std::string from_0_6_0 = "v22"; // "v6/maps", after 0.22.0 has created and dropped a map
const std::string by_0_9_0 = "v9";    // groups of 16 entries
const std::string by_0_10_0 = "v10";  // groups of varying lengths
const std::string by_0_14_0 = "v14";  // no notes in the catalogue, and no copy of it
const std::string by_0_23_0 = "v23";  // other numbers for indexes
const std::string by_0_24_0 = "v24";  // a tiny SSTable was rewritten for its erased range
const std::string by_0_38_0 = "v38";  // the manifest's mark has no offset
const std::string by_today = "present";

Pairs expected(const std::string& store) {
    MemoryWorld world;
    for (const golden::Golden& one : golden::all_stores)
        if (one.name == store) return one.write(world);
    FAIL("there is no golden store " << store);
    return {};
}

} // namespace

TEST_CASE("the current code writes exactly the bytes of the golden files") {
    for (const golden::Golden& one : golden::all_stores) golden::check_bytes(by_today, one.name, one.write);
}

TEST_CASE("the golden LSM tree is readable: both filters with versions and tombstones and an unclosed WAL") {
    for (const std::string& writer : {by_0_1_0, by_0_38_0, by_today}) {
        const auto world = copy_of(writer, "tree");
        auto store = golden::Tree::open("tree", {}, world->environment()).value();
        CHECK(pairs_of(store) == expected("tree"));
        CHECK(store.stats().sstables == 2);
        CHECK(store.get("key101").value() == std::nullopt);
        CHECK(store.verify().ok());
        store.compact().value();
        CHECK(pairs_of(store) == expected("tree"));
    }
}

TEST_CASE("the golden Bitcask is readable: cleaned segments with tombstones and a clean close") {
    for (const std::string& writer : {by_0_1_0, by_today}) {
        const auto world = copy_of(writer, "bitcask");
        const auto store = golden::Bitcask::open("bitcask", {}, world->environment()).value();
        const Pairs wanted = expected("bitcask");
        for (const auto& [key, value] : wanted) CHECK(store.get(key).value() == value);
        for (int i = 0; i < 40; i += 5) CHECK(store.get(golden::numbered("key", i)).value() == std::nullopt);
        CHECK(store.get("key001").value() == std::nullopt);
        CHECK(store.stats().recovery_bytes_cut == 0);
    }
}

TEST_CASE("the golden shards are readable: a batch across both shards") {
    for (const std::string& writer : {by_0_1_0, by_today}) {
        const auto world = copy_of(writer, "shards");
        const auto store =
            golden::Shards::open("shards", {.partition = {.shards = golden::shards}}, world->environment()).value();
        for (const auto& [key, value] : expected("shards")) CHECK(store.get(key).value() == value);
        CHECK(store.get("single003").value() == std::nullopt);
        CHECK(store.stats().memtable_keys == expected("shards").size() + 1); // and one tombstone
    }
}

TEST_CASE("the golden typed entries are readable with their types") {
    for (const std::string& writer : {by_0_1_0, by_today}) {
        const auto world = copy_of(writer, "typed");
        const auto store = golden::Tree::open("typed", {}, world->environment()).value();
        for (const auto& [key, account] : golden::accounts())
            CHECK(store.get<golden::Account>(kvilt::key<golden::AccountKey>(key)).value() == account);
        std::vector<golden::AccountKey> keys;
        for (auto [key, account] : store.scan<golden::AccountKey, golden::Account>(all())) keys.push_back(key);
        CHECK(std::is_sorted(keys.begin(), keys.end()));
        CHECK(keys.size() == golden::accounts().size());
    }
}

TEST_CASE("a store written by version 0.1.0 accepts a new map and keeps its entries") {
    const auto world = copy_of(by_0_1_0, "tree");
    {
        auto store = golden::Tree::open("tree", {}, world->environment()).value();
        Map<std::string, int>::open(store, "numbers").value().put("one", 1).value();
        store.flush().value();
    }
    auto store = golden::Tree::open("tree", {}, world->environment()).value();
    CHECK(pairs_of(store) == expected("tree"));
    CHECK(Map<std::string, int>::open(store, "numbers").value().get("one").value() == 1);
    CHECK(map_names(store).value() == std::vector<std::string>{"numbers"});
}

TEST_CASE("the golden store with TTLs is readable and restores its expiry clock") {
    const auto world = copy_of(by_today, "expiring");
    world->clock().set_wall_time(WallTime(0s));
    const auto store = golden::ExpiringTree::open("expiring", {}, world->environment()).value();
    CHECK(pairs_of(store) == expected("expiring"));
    CHECK(store.ttl("table006").value() == std::chrono::hours(1));
}

TEST_CASE("the golden store with erased ranges is readable even after a compaction") {
    std::string writer = by_today;
    SUBCASE("as written today") {}
    SUBCASE("as written by 0.24.0") { writer = by_0_24_0; }
    const auto world = copy_of(writer, "erased");
    auto store = golden::Tree::open("erased", {}, world->environment()).value();
    CHECK(pairs_of(store) == expected("erased"));
    CHECK(store.get("key012").value() == std::nullopt);
    store.compact().value();
    CHECK(store.stats().sstable_entries == expected("erased").size());
    CHECK(pairs_of(store) == expected("erased"));
}

TEST_CASE("the golden store with prefix-compressed keys is readable") {
    std::string writer = by_today;
    SUBCASE("as written today") {}
    SUBCASE("as written by 0.9.0") { writer = by_0_9_0; }
    SUBCASE("as written by 0.10.0") { writer = by_0_10_0; }
    const auto world = copy_of(writer, "urls");
    auto store = golden::Tree::open("urls", {}, world->environment()).value();
    const Pairs wanted = expected("urls");
    for (const auto& [key, value] : wanted) CHECK(store.get(key).value() == value);
    CHECK(pairs_of(store) == wanted);
    auto next = wanted.rbegin();
    for (const auto [key, value] : store.scan(all()).reverse())
        REQUIRE((next != wanted.rend() && key == next++->first));
    CHECK((next == wanted.rend()));
    CHECK(store.verify().ok());
    store.compact().value();
    CHECK(pairs_of(store) == wanted);
}

TEST_CASE("the golden maps are readable with their types") {
    std::string writer = by_today;
    SUBCASE("as written today") {}
    SUBCASE("as converted from 0.6.0") { writer = from_0_6_0; }
    SUBCASE("as written by 0.14.0") { writer = by_0_14_0; }
    const auto world = copy_of(writer, "maps");
    auto store = golden::Tree::open("maps", {}, world->environment()).value();
    const auto accounts = Map<golden::AccountKey, golden::Account>::open(store, "accounts").value();
    for (const auto& [key, account] : golden::accounts()) CHECK(accounts.get(key).value() == account);
    CHECK(Map<std::string, std::string>::open(store, "owners").value().get("bob").value() == "bob001");
    CHECK(pairs_of(store) == Pairs{{"key", "value"}});
}

TEST_CASE("the golden map with two schema versions is readable with a third") {
    struct Grandparent {
        std::vector<golden::Parent> children;
        std::string name;
        std::string town = "Rome";
        std::int64_t cents = 0;
    };
    std::string writer = by_today;
    SUBCASE("as written today") {}
    SUBCASE("as converted from 0.6.0") { writer = from_0_6_0; }
    SUBCASE("as written by 0.14.0") { writer = by_0_14_0; }
    const auto world = copy_of(writer, "maps");
    auto store = golden::Tree::open("maps", {}, world->environment()).value();
    const auto people = Map<int, Grandparent>::open(store, "people").value();
    CHECK(people.get(1).value()->name == "ann");
    CHECK(people.get(1).value()->town == "Rome");
    CHECK(people.get(2).value()->children.at(1).name == "dora");
    CHECK(map_names(store).value() == std::vector<std::string>{"accounts", "owners", "people"});
    CHECK(Map<std::string, std::string>::open_existing(store, "owners").value().get("bob").value() == "bob001");
}

TEST_CASE("the golden table is readable: each sensor's rows are in one shard") {
    std::string writer = by_today;
    SUBCASE("as written today") {}
    SUBCASE("as written by 0.23.0") { writer = by_0_23_0; }
    const auto world = copy_of(writer, "tables");
    auto store =
        golden::Shards::open("tables", {.partition = {.shards = golden::shards}}, world->environment()).value();
    const auto table = golden::Readings::open(store, "readings").value();
    std::vector<golden::Reading> rows;
    for (const char* sensor : {"attic", "cellar", "garden"})
        for (const golden::Reading& reading : table.query(sensor)) rows.push_back(reading);
    CHECK(rows == golden::readings());
    CHECK(table.verify().value() == rows.size());
    CHECK(table.by<&golden::Reading::celsius>(18).reverse().first().value() == golden::Reading{"garden", 120, 18});
    rename_table(store, "readings", "archive").value();
    golden::Readings::open_existing(store, "archive").value().put({"roof", 0, 5}).value();
    CHECK(table.verify().value() == rows.size() + 1);
}
