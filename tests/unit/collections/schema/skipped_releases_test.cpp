// Tests that every upgrade path gives the same store, and that a release which would break this fails for its
// developer.
#include <doctest/doctest.h>

#include "../../../databases/every_store.hpp"
#include "edited_types.hpp"
#include "histories.hpp"

using namespace histories;

using kvilt::testing::MemoryWorld;
using Numbers = Map<int, int>;

// Installs every subset of the releases, or on slow stores the direct jumps. Returns the rows of the whole history.
inline std::string check_paths(databases::Site& site, const std::vector<Release>& releases) {
    const std::size_t count = releases.size();
    std::vector<std::string> stepwise;
    for (std::size_t first = count; first-- > 0;) {
        stepwise.assign(count, "");
        const unsigned last = 1U << (count - 1);
        const unsigned all = 2 * last - (1U << first);
        for (unsigned path = all; path >= last; --path) { // a bit for each installed release
            if ((path & ~all) != 0 || (path >> first & 1) == 0) continue;
            if (site.kind() != databases::disk && path != all && path != (last | 1U << first)) continue;
            MemoryWorld world;
            const auto start = [&](const Release& release, bool is_first) {
                Database db =
                    site.kind() == databases::postgres ? site.open(std::to_string(path)) : site.open_in(world);
                return release(db, is_first);
            };
            for (std::size_t n = first; n < count; ++n) {
                if ((path >> n & 1) == 0) continue;
                INFO("path ", path, ", release ", n);
                const std::string rows = start(releases[n], n == first);
                if (path == all) stepwise[n] = rows;
                CHECK(rows == stepwise[n]);
            }
            CHECK(start(releases.back(), false) == stepwise.back());
        }
    }
    return stepwise.back();
}

template <class T>
bool is_refused(const Result<T>& result, std::string_view advice) {
    if (result.ok()) return false;
    if (!result.error().subject.contains(advice)) MESSAGE(result.error().message());
    return result.error() == Errc::incompatible && result.error().subject.contains(advice);
}

inline int twice(int n) { return 2 * n; }
inline int plus_a(int n, Transaction<>& t) { return n + t.in(Numbers::declare("a")).get(1).value().value(); }

TEST_CASE_ON(every_store, "migrations that use each other's tables give the same rows on every path") {
    CHECK(check_paths(site, shop::releases()) ==
          "7 500 500 expires; 8 100 100 expires; | 1 7 532 ; 2 8 130 ; 107 7 530 ; 108 8 130 ; | ");
}

TEST_CASE_ON(every_store, "rows that move through a short-lived table arrive on every path") {
    CHECK(check_paths(site, moves::releases()) == "1 1 ; 2 1 ; | | 10 rome!! ; | ");
}

TEST_CASE_ON(every_store, "reused names and defaults and enumerators give the same rows on every path") {
    CHECK(check_paths(site, edits::releases()) == "1 4711 3 -1 2  ; | ");
}

TEST_CASE_ON(every_store, "renamed and retired tables give the same rows on every path") {
    CHECK(check_paths(site, renames::releases()) == "10 rome!! ; | sites");
}

TEST_CASE_ON(every_store, "tenants that share a table give the same rows on every path") {
    CHECK(check_paths(site, merger::releases()) == "1 a/log!! ; 2 b/log!! ; 3 a/new! ; 4 b/new! ; | all");
}

TEST_CASE_ON(disk, "a crash while skipping releases leaves the first or the last one") {
    using namespace kvilt::testing;
    for (const auto& releases : {shop::releases(), moves::releases(), renames::releases(), merger::releases()}) {
        MemoryWorld world;
        Database db = site.open_in(world, "store", {.sync_every_write = true});
        const std::string before = releases.front()(db, true);
        std::vector<std::unique_ptr<MemoryWorld>> images;
        world.on_call([&](const Call& call) {
            if (call.kind == CallKind::sync) images.push_back(world.crash(CrashChoice::seeded(images.size(), 50)));
        });
        const std::string after = releases.back()(db, false);
        world.on_call({});
        for (const auto& image : images) {
            Database crashed = site.open_in(*image);
            const auto catalogue = detail::collections::catalogue_of(crashed).value();
            bool is_old = true;
            const std::vector<std::string> names = table_names(crashed).value();
            for (const std::string& name : names) is_old &= catalogue.find(name).value().entry.stage().first == 0;
            if (is_old) CHECK(releases.front()(crashed, false) == before);
            crashed.close().value();
            crashed = site.open_in(*image);
            CHECK(releases.back()(crashed, false) == after);
        }
    }
}

TEST_CASE_ON(every_store, "a migration runs once per row although others read its results") {
    constexpr int rows = 1'500; // several batches
    Database db = site.open();
    for (const char* name : {"a", "b"}) {
        const auto map = Numbers::open(db, name).value();
        Batch batch;
        for (int n = 0; n < site.scaled(rows); ++n) batch.in(map).put(n, n);
        db.apply(batch).value();
    }
    int calls = 0;
    const auto count = migration<1>([&](int) { return ++calls; });
    const auto [b, a] = upgrade(db, Numbers::declare("b", migration<2>(plus_a).uses(Numbers::declare("a"))),
                                Numbers::declare("a", count, migration<3>(twice)))
                            .value();
    CHECK(calls == site.scaled(rows));
    for (const auto& [n, value] : a.scan()) REQUIRE((value == 2 * n + 2 && b.get(n).value() == n + 2));
}

TEST_CASE_ON(disk, "numbers and calls that would make the order depend on the path are refused") {
    const auto a = Numbers::declare("a");
    const auto add = migration<5>(plus_a).uses(a);
    const auto b = Numbers::declare("b", add);
    {
        Database db = site.open();
        for (const char* name : {"a", "b"}) Numbers::open(db, name).value().put(1, 1).value();
        const auto handle = Numbers::open(db, "a").value();
        const auto peek = migration<5>([&](int) { return handle.get(1).value().value(); });
        CHECK_THROWS((void)Numbers::open(db, "b", peek));
        const auto bind = migration<5>([&](int, Transaction<>& t) { return t.in(handle).get(1).value().value(); });
        CHECK_THROWS((void)upgrade(db, a, Numbers::declare("b", bind.uses(a))));
        upgrade(db, a, b).value();
    }
    Database db = site.open();
    CHECK(is_refused(drop_map(db, "a"), "drop it afterwards"));
    CHECK(is_refused(drop_map(db, "b"), "drop it afterwards"));
    CHECK(is_refused(upgrade(db, Numbers::declare("a", migration<5>(twice)), b), "the same number"));
    CHECK(is_refused(upgrade(db, Numbers::declare("a", migration<4>(twice)), b), "is new"));
    CHECK(is_refused(upgrade(db, a, Numbers::declare("b", migration<4>(twice), add)), "is new"));
    CHECK(is_refused(upgrade(db, a, Numbers::declare("b", migration<6>(twice))), "lacks it"));
    CHECK(is_refused(Numbers::open(db, "a", migration<6>(twice)), "the same kvilt::upgrade()"));
    CHECK(is_refused(upgrade(db, a), "the same kvilt::upgrade()"));
    CHECK(is_refused(upgrade(db, b), "the same kvilt::upgrade()"));
    Numbers::open(db, "c").value();
    CHECK(is_refused(Numbers::open(db, "c", migration<6>(plus_a).uses(plain_keys)), "the same kvilt::upgrade()"));
    CHECK(Numbers::open_existing(db, "b", add).value().get(1).value() == 2);
    CHECK(upgrade(db, Numbers::declare("a", migration<6>(twice)), Numbers::declare("b", migration<5>())));
}

TEST_CASE_ON(disk, "an applied migration must keep using the types of its time") {
    using namespace shop;
    Database db = site.open();
    for (const std::size_t n : {0U, 1U}) releases()[n](db, n == 0);
    const auto edited = migration<1>(with_total).uses(SoldProducts::declare("products"));
    CHECK(is_refused(upgrade(db, SoldProducts::declare("products", rename_price), Orders::declare("orders", edited)),
                     "migration 1 of orders"));
}

TEST_CASE_ON(every_store, "a release that would lock out only older stores is refused by the newest store") {
    using namespace edited_types;
    Database db = site.open();
    SUBCASE("a field goes after another has come") {
        struct Unnamed {
            int id = 0;
            std::int32_t cents = 0;
        };
        CHECK(Map<int, Named>::open(db, "m"));
        CHECK(Map<int, Cents>::open(db, "m"));
        CHECK(is_refused(Map<int, Unnamed>::open(db, "m"), R"(dropped("name"))"));
        CHECK(Map<int, Unnamed>::open_existing(db, "m"));
        CHECK(Map<int, Named>::open(db, "m"));
    }
    SUBCASE("a field goes after a migration") {
        const auto rename = migration<1>(renamed("cents", "balance"));
        CHECK(Map<int, Cents>::open(db, "m"));
        CHECK(Map<int, Balance>::open(db, "m", rename));
        CHECK(is_refused(Map<int, Named>::open(db, "m", rename), R"(dropped("balance"))"));
        CHECK(Map<int, Named>::open_existing(db, "m", rename));
        CHECK(Map<int, Named>::open(db, "m", rename, migration<2>(dropped("balance"))));
    }
    SUBCASE("an enumerator goes after it was renumbered") {
        enum class Shorter : std::uint8_t { admin, guest };
        CHECK(Map<int, Role>::open(db, "m"));
        CHECK(Map<int, edits::Moved>::open(db, "m", migration<1>(renumbered())));
        CHECK(is_refused(Map<int, Shorter>::open(db, "m", migration<1>(renumbered())), "`banned`"));
    }
    SUBCASE("the explanation of an enumerator goes") {
        enum class Unexplained : std::uint8_t { guest, blocked };
        CHECK(Map<int, Role>::open(db, "m"));
        CHECK(Map<int, Explained>::open(db, "m"));
        CHECK(is_refused(Map<int, Unexplained>::open(db, "m"), "banned=blocked"));
    }
    SUBCASE("the request to drop a unique index goes") {
        CHECK(Keyed<Cents, UniqueIndex<&Cents::name>>::open(db, "t"));
        CHECK(Keyed<Cents>::open(db, "t", dropped_index({"name"})));
        CHECK(is_refused(Keyed<Cents>::open(db, "t"), "dropped_index"));
    }
    SUBCASE("a unique index was dropped by a call") {
        CHECK(Keyed<Cents, UniqueIndex<&Cents::name>>::open(db, "t"));
        CHECK(Keyed<Cents>::open(db, "t").value().drop_index({"name"}).value());
        CHECK(is_refused(Keyed<Cents>::open(db, "t", migration<1>(dropped("cents"))), "dropped_index"));
        CHECK(Keyed<Cents>::open(db, "t", migration<1>(dropped("cents")), dropped_index({"name"})));
    }
}
