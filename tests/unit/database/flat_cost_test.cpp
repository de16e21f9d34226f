// Counts the work of each operation on maps and tables, which must not depend on the amount of unrelated data.
#include <kvilt/database.hpp>
#include <kvilt/kvilt.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include <functional>
#include <map>

namespace flat_cost_test {

using namespace kvilt;
using namespace kvilt::testing;

std::uint64_t memtable_reads = 0;

// The default memtable, but it counts lookups and the steps of cursors.
struct CountingArt : memtable::Art<threads::Many> {
    using Base = memtable::Art<threads::Many>::Index;
    struct Index : Base {
        using Base::Base;
        LogRecord* find(Bytes key) const noexcept { return ++memtable_reads, Base::find(key); }
        struct SteppedLookup : Base::SteppedLookup {
            SteppedLookup() = default;
            SteppedLookup(const Index& index, Bytes key) noexcept : Base::SteppedLookup(index, key) {
                ++memtable_reads;
            }
        };
        struct Cursor : Base::Cursor {
            using Base::Cursor::Cursor;
            void next() { ++memtable_reads, Base::Cursor::next(); }
            void previous() { ++memtable_reads, Base::Cursor::previous(); }
        };
    };
};
// The store behind Database, but with a block cache, which counts the blocks that are read.
using Counted = Store<CountingArt, log::Mapped, table::Lsm<reads::Cached>, partition::Single, replication::None,
                      conflict::Expiring>;

struct Work {
    std::uint64_t records_read = 0; // from memtables
    std::uint64_t blocks_read = 0;
    std::uint64_t records_written = 0;
    std::uint64_t syncs = 0;
};

struct Post {
    int id = 0;
    std::string slug{};
    int topic = 0;
    std::vector<std::string> words{};
};
using Posts = Table<Post, PrimaryKey<&Post::id>, AutoIncrement, UniqueIndex<&Post::slug>, Index<&Post::topic>,
                    Index<&Post::words>>;
using Numbers = Map<int, int>;

// A table, a map and a queue, with unrelated keys before, between and after all of them.
struct Service {
    static constexpr int topics = 4, posts_per_topic = 10, words_per_post = 20, popped = 500;

    Service() {
        for (int n = 0; n < 12; ++n) others.push_back(Numbers::open(db, "other" + std::to_string(n)).value());
        for (int n = 0; n < 12; ++n) other_tables.push_back(Posts::open(db, "table" + std::to_string(n)).value());
        for (int n = 0; n < topics * posts_per_topic; ++n) {
            Post post{.slug = "post" + std::to_string(n), .topic = n % topics};
            for (int word = 0; word < words_per_post; ++word) post.words.push_back("w" + std::to_string(word));
            posts.insert(post).value();
            map.put(n, n).value();
        }
        for (int n = 0; n < popped + 10; ++n) queue.put(n, n).value();
        for (int n = 0; n < popped; ++n) queue.pop_first().value();
    }

    void add_unrelated(int count) {
        for (int n = 0; n < count; ++n) {
            const auto at = static_cast<std::size_t>(n) % 12;
            others[at].put(n, n).value();
            if (n % 16 < 3) other_tables[at].insert({.slug = std::to_string(n)}).value();
        }
    }

    Work work_of(const std::function<void()>& operation) {
        const auto so_far = [&] {
            const Stats stats = db.stats();
            return Work{memtable_reads, stats.cache_hits + stats.cache_misses, stats.sequence,
                        world.calls(CallKind::sync)};
        };
        const Work before = so_far();
        operation();
        const Work after = so_far();
        return {after.records_read - before.records_read, after.blocks_read - before.blocks_read,
                after.records_written - before.records_written, after.syncs - before.syncs};
    }

    MemoryWorld world{{.file_bytes_max = 64_MiB}};
    Environment environment = world.environment();
    Database db = Counted::open("store", {}, environment).value();
    Posts posts = Posts::open(db, "posts").value();
    Numbers map = Numbers::open(db, "map").value();
    Numbers queue = Numbers::open(db, "queue").value();
    std::vector<Numbers> others{};
    std::vector<Posts> other_tables{};
};

using Costs = std::map<std::string, Work>;

// `posts` and `map` are the handles themselves, or are bound to a snapshot or a transaction.
void measure_reads(Service& service, Costs& costs, const std::string& scope, const auto& posts, const auto& map) {
    const auto measure = [&](const char* name, const std::function<void()>& read) {
        costs[scope + name] = service.work_of(read);
    };
    const auto by_topic = posts.template by<&Post::topic>(1);
    const auto by_word = posts.template by<&Post::words>().prefix("w1");
    measure("map get", [&] { CHECK(map.get(7).value() == 7); });
    measure("map get_many", [&] { CHECK(map.get_many({1, 2, -1}).value().size() == 3); });
    measure("map count", [&] { CHECK(map.count().value() == 40); });
    measure("map last", [&] { CHECK(map.query().reverse().first().value()->first == 39); });
    measure("map in reverse", [&] { CHECK(map.query().reverse().count().value() == 40); });
    measure("map empty range", [&] { CHECK(map.query().at_least(100).count().value() == 0); });
    measure("table get", [&] { CHECK(posts.get(7).value().has_value()); });
    measure("table count", [&] { CHECK(posts.count().value() == 40); });
    measure("unique lookup", [&] { CHECK(posts.template by<&Post::slug>("post7").first().value()->id == 8); });
    measure("unique miss", [&] { CHECK(!posts.template by<&Post::slug>("zebra").first().value()); });
    measure("index page", [&] { CHECK(by_topic.page().value().rows.size() == 10); });
    measure("index count", [&] { CHECK(by_topic.count().value() == 10); });
    measure("last of index", [&] { CHECK(posts.template by<&Post::topic>(3).count().value() == 10); });
    measure("first of index", [&] { CHECK(posts.template by<&Post::topic>(0).reverse().count().value() == 10); });
    measure("word page", [&] { CHECK(by_word.page().value().rows.size() == 40); });
    measure("word count", [&] { CHECK(by_word.count().value() == 40); });
}

void measure_writes(Service& service, Costs& costs) {
    const auto measure = [&](const char* name, const std::function<void()>& write) {
        costs[name] = service.work_of(write);
    };
    Posts& posts = service.posts;
    measure("pop_first", [&] { CHECK(service.queue.pop_first().value()->first == Service::popped); });
    measure("map put", [&] { service.map.put(100, 1).value(); });
    measure("map update", [&] { CHECK(service.map.update(100, [](int& n) { ++n; }).value()); });
    measure("map erase", [&] { service.map.erase(100).value(); });
    measure("map range erase", [&] { service.map.erase(service.map.query().at_least(30)).value(); });
    measure("map clear", [&] { service.map.clear().value(); });
    measure("insert", [&] { CHECK(posts.insert({.slug = "new", .words = {"a", "b"}}).value() == 41); });
    measure("table update", [&] { CHECK(posts.update(1, [](Post& post) { post.topic = 2; }).value()); });
    measure("table erase", [&] { posts.erase(2).value(); });
    measure("erase by index", [&] { posts.erase(posts.by<&Post::topic>(3)).value(); });
    measure("transaction",
            [&] { transact(service.db, [&](auto& t) { return t.in(posts).insert({.slug = "newer"}); }).value(); });
    measure("table clear", [&] { posts.clear().value(); });
}

Costs costs_with(int unrelated, bool in_sstables) {
    Service service;
    const auto snapshot = service.db.snapshot();
    auto transaction = begin_transaction(service.db).value();
    CHECK(transaction.in(service.map).get(0).value() == 0);
    service.add_unrelated(unrelated);
    if (in_sstables) service.db.compact().value();

    Costs costs;
    measure_reads(service, costs, "", service.posts, service.map);
    measure_reads(service, costs, "snapshot: ", snapshot.in(service.posts), snapshot.in(service.map));
    measure_reads(service, costs, "transaction: ", transaction.in(service.posts), transaction.in(service.map));
    measure_writes(service, costs);
    return costs;
}

TEST_CASE("each operation does the same work when unrelated data grows 16 times") {
    for (const bool in_sstables : {false, true}) {
        const Costs small = costs_with(2'100, in_sstables);
        for (const auto& [name, large] : costs_with(16 * 2'100, in_sstables)) {
            const Work& expected = small.at(name);
            INFO(name, std::string(in_sstables ? " in SSTables" : " in the memtable"));
            CHECK(large.records_read == expected.records_read);
            CHECK(large.blocks_read <= expected.blocks_read + 3); // a range may straddle other block boundaries
            CHECK(large.records_written == expected.records_written);
            CHECK(large.syncs == expected.syncs);
        }
    }
}

TEST_CASE("an index query reads no more than it needs") {
    Service service;
    Costs costs;
    measure_reads(service, costs, "", service.posts, service.map);
    constexpr std::uint64_t matches = 40 * 11; // w1, and w10 to w19
    CHECK(costs["unique lookup"].records_read == 2);
    CHECK(costs["unique miss"].records_read == 1);
    CHECK(costs["index count"].records_read == 10);
    CHECK(costs["index page"].records_read == 10 + 10);
    CHECK(costs["word count"].records_read == matches);
    CHECK(costs["word page"].records_read == matches + 40);

    const auto two = service.posts.by<&Post::topic>(1).limit(2);
    CHECK(service.work_of([&] { two.for_each([](const Post&) {}).value(); }).records_read <= 2 + 2);
}

TEST_CASE("the inserts of a transaction reserve their ids with few commits") {
    Service service;
    const Work work = service.work_of([&] {
        auto t = begin_transaction(service.db).value();
        for (int n = 0; n < 1'000; ++n) t.in(service.posts).insert({.slug = std::to_string(n)}).value();
    });
    CHECK(work.records_written < 40);
}

} // namespace flat_cost_test
