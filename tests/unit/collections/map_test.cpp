// Tests maps: names and types, key conversions, ranges, concurrency, read-only stores and forks.
#include <kvilt/map.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../databases/every_store.hpp"
#include <atomic>
#include <thread>

#ifndef _WIN32
#include <sys/wait.h>
#include <unistd.h>
#endif

using namespace kvilt;
using namespace kvilt::testing;

namespace {

enum class Index : std::uint8_t { by_url, by_user };
using IndexKey = std::tuple<Index, std::string>;

template <class Scan>
std::string keys_in(Scan scan) {
    std::string text;
    for (const auto& [key, value] : scan) {
        if constexpr (std::same_as<std::remove_cvref_t<decltype(key)>, IndexKey>)
            text += std::get<1>(key) + ' ';
        else if constexpr (std::same_as<std::remove_cvref_t<decltype(key)>, std::string>)
            text += key + ' ';
        else
            text += std::to_string(key) + ' ';
    }
    return text;
}

template <class Act>
void run_threads(std::size_t count, Act act) {
    std::vector<std::thread> threads;
    for (std::size_t n = 0; n < count; ++n) threads.emplace_back(act);
    for (std::thread& thread : threads) thread.join();
}

} // namespace

TEST_CASE_ON(every_store, "opening a map with a different key type fails and names both types") {
    Database store = site.open();
    auto map = Map<std::string, std::uint64_t>::open(store, "counts").value();
    map.put("a", 1).value();
    const auto refused = Map<std::uint32_t, std::uint64_t>::open(store, "counts");
    CHECK(refused.error() == Errc::incompatible);
    CHECK(refused.error().message() == "open map: incompatible: counts has keys of type string, not u32: the key type "
                                       "cannot change, because the encoded keys determine the order of the rows");
    CHECK(Map<std::string, std::int64_t>::open(store, "counts").error() == Errc::incompatible);
    CHECK(Map<std::string, std::uint64_t>::open(store, "counts").value().get("a").value() == 1);
    CHECK(map_names(store).value() == std::vector<std::string>{"counts"});
}

TEST_CASE_ON(unreplicated, "more than 247 maps in one store stay separate") {
    Database store = site.open();
    using Numbers = Map<int, int>;
    for (int n = 0; n < 600; ++n) Numbers::open(store, std::to_string(n)).value().put(1, n).value();
    for (int n = 0; n < 600; ++n) {
        const auto map = Numbers::open(store, std::to_string(n)).value();
        CHECK(map.get(1).value() == n);
        CHECK(keys_in(map.scan()) == "1 ");
    }
    CHECK(detail::collections::row_prefix(247) < detail::collections::row_prefix(248));
    CHECK(detail::collections::row_prefix(255) < detail::collections::row_prefix(256));
    CHECK(detail::collections::row_prefix(65'535) < detail::collections::row_prefix(~std::uint64_t{0}));
    CHECK(detail::collections::row_prefix(~std::uint64_t{0}) < detail::rows_end);
}

TEST_CASE_ON(every_store, "renaming a map keeps its entries and dropping it erases them") {
    Database store = site.open();
    auto map = std::optional(Map<int, std::string>::open(store, "old").value());
    for (int n = 10'000 - site.scaled(10'000); n < 10'000; ++n) map->put(n, std::string(100, 'x')).value();
    rename_map(store, "old", "new").value();
    CHECK(rename_map(store, "old", "other").error() == Errc::not_found);
    CHECK(Map<std::string, int>::open(store, "old").has_value());
    CHECK(rename_map(store, "old", "new").error() == Errc::exists);
    CHECK(map->contains(9'999).value());
    CHECK(Map<int, std::string>::open(store, "new").value().contains(9'999).value());
    map.reset();

    CHECK(drop_map(store, "new").value());
    CHECK(!drop_map(store, "new").value());
    CHECK(map_names(store).value() == std::vector<std::string>{"old"});
    CHECK(!Map<int, std::string>::open(store, "new").value().pop_first().value());
    auto rows = detail::BackendAccess::backend(store).cursor(prefix(detail::row_marker), {}, KeySpace::all);
    while (rows.next()) CHECK(detail::collections::is_catalogue_key(rows.key()));
}

TEST_CASE_ON(every_store, "an update function decides whether to write and may create or erase the value") {
    Database store = site.open();
    auto map = Map<std::string, int>::open(store, "map").value();
    map.put("a", 1).value();
    const auto refuse = [](int& value) {
        value = 2;
        return false;
    };
    CHECK(!map.update("a", refuse).value());
    CHECK(map.get("a").value() == 1);
    const auto count = [](std::optional<int>& value) { value = value.value_or(0) + 1; };
    CHECK(map.update("a", count).value());
    CHECK(map.update("b", count).value());
    CHECK(map.get("a").value() == 2);
    CHECK(map.get("b").value() == 1);
    const auto erase = [](std::optional<int>& value) { value.reset(); };
    CHECK(map.update("a", erase).value());
    CHECK(!map.update("a", erase).value());
    CHECK(!map.contains("a").value());
}

TEST_CASE_ON(every_store, "an argument that no key can equal finds nothing and cannot be put") {
    Database store = site.open();
    auto map = Map<std::uint8_t, int>::open(store, "bytes").value();
    map.put(255, 1).value();
    CHECK(map.get(255L).value() == 1);
    CHECK(!map.get(-1).value());
    CHECK(!map.contains(511).value());
    CHECK(!map.update(511, [](int& value) { value = 2; }).value());
    CHECK(!map.take(-1).value());
    CHECK(map.erase(511));
    CHECK(map.put(256, 1).error() == Errc::invalid_argument);
    CHECK(map.put_if_absent(-1, 1).error() == Errc::invalid_argument);
    CHECK(keys_in(map.scan()) == "255 ");
}

TEST_CASE_ON(every_store, "scans select keys by range and by leading fields or prefix") {
    Database store = site.open();
    auto index = Map<IndexKey, int>::open(store, "index").value();
    for (const char* url : {"http://a", "https://a", "https://b", "https"}) index.put({Index::by_url, url}, 1).value();
    index.put(std::tuple(Index::by_user, "https://user"), 1).value();
    CHECK(keys_in(index.query(Index::by_url).prefix("https://")) == "https://a https://b ");
    CHECK(keys_in(index.query(Index::by_url).prefix("https://").reverse()) == "https://b https://a ");
    CHECK(keys_in(index.query(Index::by_url)) == "http://a https https://a https://b ");
    CHECK(keys_in(index.query(Index::by_url, "https")) == "https ");
    CHECK(keys_in(index.query().at_least({Index::by_url, "https://b"})) == "https://b https://user ");
    CHECK(keys_in(index.query().at_least({Index::by_url, "https"}).less_than({Index::by_url, "https://b"})) ==
          "https https://a ");

    auto words = Map<std::string, int>::open(store, "words").value();
    for (const char* word : {"a", "ab", "abc", "b"}) words.put(word, 1).value();
    CHECK(keys_in(words.query().prefix("ab")) == "ab abc ");

    // A prefix that ends in a zero byte, which the key encoding escapes.
    const std::string zero("a\0", 2);
    for (const std::string& rest : {std::string(), std::string(1, '\0'), std::string("\xff"), std::string("b")})
        index.put({Index::by_user, zero + rest}, 1).value();
    for (const char* other : {"", "a", "ab", "a\1"}) index.put({Index::by_user, other}, 1).value();
    CHECK(index.query(Index::by_user).prefix(zero).count().value() == 4);
    CHECK(index.query(Index::by_url).prefix(zero).count().value() == 0);
    CHECK(keys_in(words.query().at_least("ab").less_than("b")) == "ab abc ");
    CHECK(keys_in(words.query().at_least("abc")) == "abc b ");

    auto pairs = Map<std::pair<std::uint8_t, std::uint8_t>, int>::open(store, "pairs").value();
    pairs.put({1, 2}, 3).value();
    CHECK(pairs.query(1).begin() != std::default_sentinel);
    CHECK(pairs.query(257).begin() == std::default_sentinel);
}

TEST_CASE_ON(every_store, "one batch changes several maps and the store's own keys") {
    Database store = site.open();
    auto urls = Map<int, std::string>::open(store, "urls").value();
    auto names = Map<std::string, int>::open(store, "names").value();
    names.put("old", 1).value();
    Batch batch;
    batch.in(urls).put(7, "https://a").value();
    batch.in(names).put("a", 7).value();
    batch.in(names).erase("old");
    batch.put("own", "key");
    store.apply(batch).value();
    CHECK(urls.get(7).value() == "https://a");
    CHECK(keys_in(names.scan()) == "a ");
    CHECK(store.get("own").value() == "key");

    Database other = site.open("other");
    CHECK(other.apply(batch).error() == Errc::invalid_argument);
    const auto foreign = Map<int, std::string>::open(other, "urls").value();
    batch.in(foreign).put(8, "https://b").value();
    CHECK(store.apply(batch).error() == Errc::invalid_argument);
    CHECK(other.apply(batch).error() == Errc::invalid_argument);
    batch.clear();
    CHECK(other.apply(batch));
}

TEST_CASE_ON(every_store, "an update that throws leaves the value unchanged") {
    Database store = site.open();
    auto map = Map<int, int>::open(store, "numbers").value();
    map.put(1, 1).value();
    const auto fail = [](int& value) {
        value = 2;
        throw std::runtime_error("no");
    };
    CHECK_THROWS_AS((void)map.update(1, fail), std::runtime_error);
    CHECK(map.get(1).value() == 1);
}

TEST_CASE_ON(every_store, "a map stays open while its store is moved") {
    Database store = site.open();
    auto map = Map<int, int>::open(store, "numbers").value();
    const Database moved = std::move(store);
    map.put(1, 2, {.sync = true}).value();
    CHECK(map.get(1).value() == 2);
}

TEST_CASE_ON(every_store, "threads that create the same map concurrently share it and lose no write") {
    Database store = site.open();
    constexpr int threads = 4;
    const int changes = site.scaled(500);
    run_threads(threads, [&] {
        auto counts = Map<std::string, int>::open(store, "counts").value();
        (void)counts.put_if_absent("all", 0).value();
        for (int n = 0; n < changes; ++n) REQUIRE(counts.update("all", [](int& count) { ++count; }).value());
    });
    CHECK(Map<std::string, int>::open(store, "counts").value().get("all").value() == threads * changes);
    CHECK(map_names(store).value().size() == 1);
}

TEST_CASE_ON(every_store, "each queue entry is taken by exactly one thread") {
    Database store = site.open();
    auto queue = Map<std::uint64_t, std::uint64_t>::open(store, "queue").value();
    const std::uint64_t jobs = site.scaled(1'000U);
    for (std::uint64_t job = 0; job < jobs; ++job) queue.put(job, job).value();
    std::atomic<std::uint64_t> sum = 0;
    std::atomic<std::uint64_t> count = 0;
    run_threads(4, [&] {
        std::uint64_t last = 0;
        while (const auto job = queue.pop_first().value()) {
            REQUIRE(job->first >= last);
            last = job->first;
            sum += job->second;
            ++count;
        }
    });
    CHECK(count == jobs);
    CHECK(sum == jobs * (jobs - 1) / 2);
}

TEST_CASE_ON(unreplicated, "a read-only store opens existing maps but cannot create new ones") {
    {
        Database store = site.open();
        Map<int, int>::open(store, "numbers").value().put(1, 2).value();
    }
    Database store = site.open("store", {.read_only = true});
    auto map = Map<int, int>::open(store, "numbers").value();
    CHECK(map.get(1).value() == 2);
    CHECK(map.put(1, 3).error() == Errc::read_only);
    CHECK(Map<int, int>::open(store, "others").error() == Errc::read_only);
}

TEST_CASE_ON(shards, "a copy taken during map creation never assigns that map's entries to another map") {
    for (const std::string shard : {"0", "1", "2"}) {
        MemoryWorld world;
        Database store = site.open_in(world);
        bool created = false;
        world.on_call([&](const Call& call) {
            if (created || !call.path.starts_with("copy/shard-" + shard)) return;
            created = true;
            auto map = Map<int, std::string>::open(store, "created").value();
            for (int n = 0; n < 100; ++n) map.put(n, "text").value();
        });
        store.checkpoint("copy").value();
        REQUIRE(created);
        world.on_call({});
        Database copy = site.open_in(world, "copy");
        CHECK(!Map<std::string, int>::open(copy, "new").value().pop_first().value());
    }
}

#ifndef _WIN32
TEST_CASE_ON(every_store, "a forked child cannot change the maps of its parent") {
    Database store = site.open();
    auto map = Map<int, int>::open(store, "numbers").value();
    map.put(1, 1).value();
    const pid_t child = ::fork();
    if (child == 0) {
        ::alarm(60);
        const bool refused = map.put(1, 2).error() == Errc::closed && map.erase(1).error() == Errc::closed &&
                             map.update(1, [](int&) {}).error() == Errc::closed &&
                             map.pop_first().error() == Errc::closed &&
                             Map<int, int>::open(store, "numbers").error() == Errc::closed;
        ::_exit(refused ? 0 : 1);
    }
    int status = -1;
    ::waitpid(child, &status, 0);
    CHECK(status == 0);
    CHECK(map.get(1).value() == 1);
}
#endif
