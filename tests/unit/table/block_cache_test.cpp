// Checks that the block cache stays within its budget and keeps frequently read blocks, and that pinned blocks outlive
// their eviction.

#include "table_fixture.hpp"
#include <thread>

using namespace kvilt;
using namespace kvilt::ext;
using namespace kvilt::test;

namespace {

using Cache = detail::sstable::BlockCache<threads::Many>;

Cache::Pin block_of(std::size_t bytes, char fill) {
    char* data = nullptr;
    Cache::Pin pin = Cache::allocate(bytes, data);
    std::fill_n(data, bytes, fill);
    return pin;
}

} // namespace

TEST_CASE("a block cache stays within its budget") {
    const std::uint64_t seed = seed_of_run();
    INFO("KVILT_SEED=", seed);
    std::mt19937_64 random(seed);
    for (const std::size_t budget : {std::size_t{0}, std::size_t{100'000}, std::size_t{4'000'000}}) {
        Cache cache(budget);
        for (int i = 0; i < 5000; ++i) {
            const Cache::Key key{random() % 3, random() % 1000};
            if (const Cache::Pin pin = cache.find(key)) {
                REQUIRE(pin.bytes().front() == static_cast<char>(key.block));
            } else {
                const Cache::Pin inserted =
                    cache.insert(key, block_of(1 + random() % 8000, static_cast<char>(key.block)), {});
                REQUIRE(inserted.bytes().front() == static_cast<char>(key.block));
            }
            REQUIRE(cache.stats().bytes <= budget);
        }
        CHECK(cache.stats().hits + cache.stats().misses == 5000);
        CHECK((cache.stats().hits > 0) == (budget > 0));
        CHECK((budget == 0 || cache.stats().bytes > budget / 2));
    }
}

TEST_CASE("reservations displace blocks, but never all of them") {
    Cache cache(800'000);
    const auto fill = [&] {
        for (std::uint64_t i = 0; i < 300; ++i) cache.insert({1, i}, block_of(4096, 'a'), {});
        return cache.stats().bytes - cache.stats().metadata_bytes;
    };
    CHECK(fill() > 790'000);
    {
        Cache::Reservation optional = cache.try_reserve(400'000);
        REQUIRE(optional);
        CHECK_FALSE(cache.try_reserve(1));
        CHECK(cache.stats().metadata_bytes == 0);
        optional.charge();
        CHECK(cache.stats().metadata_bytes == 400'000);
        CHECK(cache.stats().bytes <= 800'000);
        Cache::Reservation mandatory = cache.reserve(500'000);
        mandatory.charge();
        CHECK(cache.stats().bytes <= 1'000'000);
        CHECK(fill() > 90'000);
    }
    CHECK(cache.can_reserve(400'000));
    CHECK(fill() > 790'000);
}

TEST_CASE("a scan does not evict blocks that are read often") {
    Cache cache(1'000'000);
    for (std::uint64_t i = 0; i < 50; ++i) cache.insert({1, i}, block_of(4096, 'h'), {});
    for (std::uint64_t i = 0; i < 20'000; ++i) {
        cache.insert({2, i}, block_of(4096, 's'), {});
        if (i % 50 == 0)
            for (std::uint64_t hot = 0; hot < 50; ++hot) REQUIRE(cache.find({1, hot}));
    }
}

TEST_CASE("pinned blocks outlive their eviction and the cache itself") {
    Cache::Pin first;
    {
        Cache cache(20'000);
        first = cache.insert({1, 1}, block_of(4096, 'a'), {});
        for (std::uint64_t i = 0; i < 100; ++i) cache.insert({2, i}, block_of(4096, 'b'), {});
        CHECK_FALSE(cache.find({1, 1}));
    }
    const Cache::Pin copy = first;
    first = {};
    CHECK(copy.bytes() == std::string(4096, 'a'));
}

TEST_CASE("the first of two blocks inserted for one key is kept") {
    Cache cache(1'000'000);
    const auto first = cache.insert({1, 1}, block_of(10, 'a'), {});
    const auto second = cache.insert({1, 1}, block_of(10, 'b'), {});
    CHECK(second.bytes() == "aaaaaaaaaa");
    CHECK(first.bytes().data() == second.bytes().data());
}

TEST_CASE("a block that is larger than a shard is cached within the budget") {
    Cache cache(16_MiB);
    for (std::uint64_t block = 0; block < 300; ++block) {
        const bool is_large = block % 50 == 49;
        const Cache::Key key{is_large ? 1U : 0U, block};
        cache.insert(key, block_of(is_large ? 3_MiB : 100_KiB, 'a'), {});
        REQUIRE(cache.find(key));
        REQUIRE(cache.stats().bytes <= 16_MiB);
    }
    auto reservation = cache.reserve(8_MiB);
    reservation.charge();
    CHECK(cache.stats().bytes <= 16_MiB);
    for (const std::uint64_t file : {0U, 1U}) cache.erase(file, 300);
    CHECK(cache.stats().bytes == 8_MiB);
}

TEST_CASE("reads through a small cache are correct and a large cache reads nothing twice") {
    const Records records = edge_case_records(11, 300, 2);
    Fixture fixture;
    const TableFile file = fixture.build<filter::Locator, Lz4>(records, 12, {.block_bytes = 512});
    using Reader = detail::sstable::TableReader<filter::Locator, Lz4, reads::Cached>;
    for (const std::size_t budget : {std::size_t{0}, std::size_t{4000}, std::size_t{4'000'000}}) {
        const auto cache = std::make_shared<Reader::Cache>(budget);
        const auto reader = Reader::open(fixture.context, file, cache);
        REQUIRE(reader);
        std::uint64_t misses_once = 0;
        for (int pass = 0; pass < 2; ++pass) {
            for (const OwnedRecord& record : records) {
                Reader::Found found;
                REQUIRE((*reader)->find(record.key, hash_key(record.key), record.sequence, found).value());
                REQUIRE(same(found.record, record));
            }
            if (pass == 0) misses_once = cache->stats().misses;
        }
        CHECK(cache->stats().bytes <= std::max<std::uint64_t>(budget, cache->stats().metadata_bytes + budget / 8));
        CHECK((cache->stats().misses == misses_once) == (budget == 4'000'000));
    }
}

TEST_CASE("a cursor that bypasses the cache adds nothing to it") {
    const Records records = edge_case_records(11, 300, 2);
    Fixture fixture;
    const TableFile file = fixture.build<filter::None, Zstd>(records, 12, {.block_bytes = 512});
    using Reader = detail::sstable::TableReader<filter::None, Zstd, reads::Cached>;
    const auto cache = std::make_shared<Reader::Cache>(std::size_t{4'000'000});
    const auto reader = Reader::open(fixture.context, file, cache);
    REQUIRE(reader);
    Reader::Cursor cursor(**reader, detail::sstable::CacheUse::bypass);
    std::size_t at = 0;
    for (cursor.seek_first(); cursor.valid(); cursor.next()) REQUIRE(same(cursor.record(), records[at++]));
    CHECK(at == records.size());
    CHECK(cache->stats().bytes == cache->stats().metadata_bytes);
}

TEST_CASE_TEMPLATE("many threads can read one file", R, reads::Mapped, reads::Cached) {
    const Records records = edge_case_records(12, 400, 2);
    Fixture fixture;
    const TableFile file = fixture.build<filter::Locator, compression::None>(records, 12, {.block_bytes = 512});
    using Reader = detail::sstable::TableReader<filter::Locator, compression::None, R>;
    const auto reader = open_table<Reader>(fixture, file, 20'000); // so small that it always evicts
    std::atomic<int> wrong{0};
    const auto read = [&](std::uint64_t seed) {
        std::mt19937_64 random(seed);
        typename Reader::Cursor cursor(*reader);
        for (int i = 0; i < 4000; ++i) {
            const std::size_t at = random() % records.size();
            const OwnedRecord& record = records[at];
            typename Reader::Found found;
            const auto answer = reader->find(record.key, hash_key(record.key), record.sequence, found);
            if (!answer.ok() || !*answer || !same(found.record, record)) ++wrong;
            cursor.seek(record.key);
            if (!cursor.valid() || cursor.record().key != record.key) ++wrong;
            cursor.next();
            if (cursor.valid() && cursor.record().key < record.key) ++wrong;
        }
    };
    std::vector<std::thread> threads;
    for (std::uint64_t seed = 1; seed <= 4; ++seed) threads.emplace_back(read, seed);
    for (std::thread& thread : threads) thread.join();
    CHECK(wrong == 0);
    CHECK(reader->verify().ok());
}
