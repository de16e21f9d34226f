// Counting by the block and decoding into a reused row give the same answers as reading each row afresh.
#include <kvilt/detail/core/merge.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include "../../../databases/every_store.hpp"
#include "../../../from_environment.hpp"
#include <random>

namespace aggregates_test {

using namespace kvilt;
using namespace std::chrono_literals;

struct Item {
    int id = 0;
    int group = 0;
    std::string text{};
    std::optional<std::string> remark{};
    std::vector<int> parts{};
    bool operator==(const Item&) const = default;
};
using Items = Table<Item, PrimaryKey<&Item::id>, Index<&Item::group>>;
using Texts = Map<int, std::string>;

struct PartlyStored {
    BOOST_HANA_DEFINE_STRUCT(PartlyStored, (std::string, text));
    std::string cache = "fresh";
};
struct Outer {
    PartlyStored inner;
};
static_assert(kvilt::detail::ReusesMemory<Item> && !kvilt::detail::ReusesMemory<PartlyStored> &&
              !kvilt::detail::ReusesMemory<Outer>);

void check_count(const auto& query) {
    std::uint64_t visited = 0;
    query.for_each([&](const auto&...) { ++visited; }).value();
    REQUIRE(query.count().value() == visited);
    REQUIRE(query.reverse().count().value() == visited);
    REQUIRE(query.limit(visited / 2).count().value() == visited / 2);
}

TEST_CASE_ON(unreplicated, "count() agrees with a scan across versions, tombstones, TTLs and snapshots") {
    constexpr int keys = 600;
    auto& world = site.simulate();
    Database db = site.open();
    auto items = Items::open(db, "items").value();
    auto texts = Texts::open(db, "texts").value();
    CAPTURE(test_seed());
    std::mt19937_64 random(test_seed());
    const auto below = [&](unsigned end) { return static_cast<int>(random() % end); };
    const auto put = [&](int id, const Database::PutOptions& options) {
        items.put({id, id / 400, std::string(40, 'x')}, options).value();
        texts.put(id, std::string(id % 50 < 10 ? 3'000 : 500, 'x'), options).value();
    };
    for (int id = 0; id < keys; ++id) put(id, {});
    db.flush().value();
    auto snapshot = db.snapshot();
    for (int round = 0; round < 30; ++round) {
        CAPTURE(round);
        const int from = below(keys), to = from + below(round % 2 == 0 ? 3 : 100), change = below(4);
        for (int id = from; id <= to && change < 2; ++id)
            put(id, change == 0 ? Database::PutOptions() : Database::PutOptions{.expires_in = 3h});
        if (change >= 2) items.erase(from).value();
        if (change == 2) texts.erase(from).value();
        if (change == 3) texts.erase(texts.query().between(from, to)).value();
        if (below(2) == 0) (below(2) == 0 ? db.compact() : db.flush()).value();
        if (below(8) == 0) snapshot = db.snapshot();
        world.clock().advance(1h);
        check_count(items.query());
        check_count(items.by<&Item::group>(0));
        check_count(texts.query());
        check_count(texts.query().between(from / 2, to));
        check_count(snapshot.in(texts).query());
    }
    transact(db, [&](auto& t) {
        t.in(texts).put(-1, "new").value();
        check_count(t.in(texts).query());
    }).value();
}

TEST_CASE_ON(disk, "count() does not step over the rows of settled blocks") {
    site.simulate();
    Database db = site.open();
    auto items = Items::open(db, "items").value();
    auto texts = Texts::open(db, "texts").value();
    db.flush().value();
    for (int id = 0; id < 3'000; ++id) texts.put(id, "a file of its own").value();
    db.flush().value();
    for (int id = 0; id < 3'000; ++id) items.put({id, 0, std::string(100, 'x')}).value();
    db.flush().value();
    items.erase(1'500).value();
    const std::uint64_t before = kvilt::detail::merge_steps;
    CHECK(items.count().value() == 2'999);
    CHECK(texts.count().value() == 3'000);
    CHECK(kvilt::detail::merge_steps - before < 600);

    const auto snapshot = db.snapshot(); // keeps the erased rows and the tombstones
    texts.erase(texts.query().between(1'000, 1'999)).value();
    CHECK(texts.count().value() == 2'000);
    for (int id = 3'000; id < 4'000; ++id) (id == 3'500 ? texts.erase(id) : texts.put(id, "later")).value();
    db.flush().value();
    CHECK(texts.count().value() == 2'999);
}

TEST_CASE_ON(disk, "a visitor sees nothing of the previous row, before and after a migration") {
    site.simulate();
    Database db = site.open();
    const std::vector<Item> all{{1, 0, std::string(9'000, 'a'), "b", {1, 2}},
                                {2, 0, std::string(30, 'c'), "d", {3}},
                                {3, 0, std::string(30, 'e')},
                                {4, 0, "", "f", {4, 5}},
                                {5}};
    const auto check_rows = [&](const Items& items) {
        std::vector<Item> seen;
        const auto take = [&](Item&& item) {
            item.id % 2 == 0 ? seen.push_back(std::move(item)) : seen.push_back(item);
        };
        items.query().for_each(take).value();
        REQUIRE(seen == all);
        CHECK(seen[1].text.capacity() < 1'000);
    };
    for (const Item& item : all) Items::open(db, "items").value().put(item).value();
    check_rows(Items::open(db, "items").value());
    check_rows(Items::open(db, "items", migration<1>([](Item item) { return item; })).value());
}

} // namespace aggregates_test
