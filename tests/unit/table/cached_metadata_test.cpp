// Checks that filters and indexes stay within the block cache's budget, and that paged filters are correct.

#include "table_fixture.hpp"
#include <atomic>
#include <thread>

using namespace kvilt;
using namespace kvilt::ext;
using namespace kvilt::test;

namespace {

using PagedLocator = Composition<filter::Locator, Lz4, reads::Cached>;
using PagedBloom = Composition<filter::Bloom<8>, Zstd, reads::Cached>;

// One SSTable of the even numbers, and a cache whose budget is `percent` of the filter's size.
template <class C>
struct EvenKeys {
    using Reader = typename C::Reader;

    EvenKeys(std::size_t keys, std::size_t percent) {
        Records records;
        for (std::size_t n = 0; n < keys; ++n) records.push_back({.key = key(2 * n), .sequence = 1});
        file = fixture.build<typename C::Filter, typename C::Compression>(records, 12, {.block_bytes = 4096});
        footer = detail::sstable::Footer::read(Bytes(fixture.bytes()).substr(file.bytes - 96), file.bytes).value();
        budget = footer.filter_bytes * percent / 100;
        cache = cache_of<Reader>(budget);
        reopen();
    }

    static std::string key(std::size_t n) { return std::to_string(1'000'000 + n); }
    void reopen() { reader = Reader::open(fixture.context, file, cache).value(); }
    Result<bool> find(std::size_t n) const {
        typename Reader::Found found;
        return reader->find(key(n), hash_key(key(n)), sequence_max, found);
    }
    bool filter_resident() const { return cache->stats().metadata_bytes > footer.filter_bytes; }
    std::uint64_t cache_lookups() const { return cache->stats().hits + cache->stats().misses; }

    Fixture fixture{};
    TableFile file{};
    detail::sstable::Footer footer{};
    std::size_t budget = 0;
    std::shared_ptr<typename Reader::Cache> cache{};
    std::shared_ptr<Reader> reader{};
};

} // namespace

TEST_CASE_TEMPLATE("a filter that exceeds the cache's budget is read in pages", C, PagedLocator, PagedBloom) {
    constexpr std::size_t keys = 40'000; // the locator is verified in more than one read
    EvenKeys<C> table(keys, 90);
    for (std::size_t n = 0; n < 2 * keys; n += 37) {
        REQUIRE(table.find(n).value() == (n % 2 == 0));
        REQUIRE(table.cache->stats().bytes <= table.budget);
    }
    CHECK_FALSE(table.filter_resident());
    CHECK(table.cache->stats().metadata_bytes > table.footer.index_bytes);

    // An absent key costs a filter page, and a series of present keys costs only their blocks.
    for (const std::size_t parity : {1U, 0U}) {
        const std::uint64_t before = table.cache_lookups();
        for (std::size_t n = 0; n < 500; ++n) REQUIRE(table.find(2 * n + parity).value() == (parity == 0));
        CHECK(table.cache_lookups() - before < (parity == 0 ? 520 : 700));
    }
    table.reader.reset();
    CHECK(table.cache->stats().metadata_bytes == 0);
    CHECK(table.cache->can_reserve(table.budget / 2));
}

TEST_CASE_TEMPLATE("a paged filter passes the same keys as a resident filter", F, filter::Locator, filter::Bloom<8>) {
    for (const std::uint64_t address : {std::uint64_t{1}, std::uint64_t{1} << 30}) // narrow and wide locators
        for (const std::uint64_t keys : {1U, 26U, 2000U}) {
            typename F::Builder builder;
            for (std::uint64_t n = 0; n < keys; ++n) builder.add(mix(n), address);
            const filter::detail::BuiltFilter built = builder.finish();
            const auto line = [&](std::size_t n) { return &built.bytes.at(n * 64); };
            const auto resident = F::View::open(built.kind, built.bytes).value();
            const auto paged = F::PagedView::open(built.kind, built.bytes.size(), line(built.bytes.size() / 64 - 1));
            REQUIRE(paged);
            for (std::uint64_t n = 0; n < 2 * keys; ++n) {
                if constexpr (F::locates)
                    REQUIRE(paged->may_contain(mix(n), line) == resident.find(mix(n), [](auto) { return true; }));
                else
                    REQUIRE(paged->may_contain(mix(n), line) == resident.may_contain(mix(n)));
            }
        }
}

TEST_CASE("a filter that fits is resident and is reported") {
    const EvenKeys<PagedLocator> table(2000, 300);
    CHECK(table.cache->stats().bytes == 0);
    CHECK_FALSE(table.find(1).value());
    CHECK(table.filter_resident());
    CHECK(table.cache_lookups() == 0);
}

TEST_CASE_TEMPLATE("corruption in a paged filter is reported and never hides a key", C, PagedLocator, PagedBloom) {
    EvenKeys<C> table(2000, 0);
    std::string& bytes = table.fixture.bytes();
    for (std::uint64_t at = table.footer.data_bytes; at < table.footer.index_offset(); at += 499) {
        table.reopen();
        bytes[at] ^= 1;
        CHECK(table.find(0).error() == Errc::corruption);
        bytes[at] ^= 1;
        CHECK(table.find(0).value());
    }
    std::fill_n(bytes.data() + table.footer.filter_offset(), table.footer.filter_bytes, '\0');
    for (std::size_t n = 0; n < 100; ++n) CHECK(table.find(n).error() == Errc::corruption);

    bytes.resize(table.footer.filter_offset());
    CHECK(table.find(0).error() == Errc::corruption);
}

TEST_CASE("a paged filter is verified again before it becomes resident") {
    EvenKeys<PagedLocator> table(2000, 300);
    auto others = table.cache->reserve(table.budget);
    CHECK(table.find(0).value());
    others = {};
    char& byte = table.fixture.bytes()[table.footer.filter_offset()];
    byte ^= 1;
    CHECK(table.find(0).error() == Errc::corruption);
    CHECK_FALSE(table.filter_resident());
    byte ^= 1;
    CHECK(table.find(0).value());
    CHECK(table.filter_resident());
}

TEST_CASE("a paged filter becomes resident while other threads read it") {
    EvenKeys<PagedLocator> table(2000, 300);
    for (int round = 0; round < 10; ++round) {
        table.reopen();
        auto others = table.cache->reserve(table.budget);
        std::atomic<int> wrong{0};
        const auto read = [&](bool makes_room) {
            for (std::size_t n = 0; n < 200; ++n) {
                if (makes_room && n == 50) others = {};
                const bool passed = table.reader->prefetch_entry(hash_key(table.key(n)));
                if (table.find(n).value() != (n % 2 == 0) || (n % 2 == 0 && !passed)) ++wrong;
            }
        };
        std::thread first(read, false);
        std::thread second(read, false);
        read(true);
        first.join();
        second.join();
        CHECK(wrong == 0);
        CHECK(table.filter_resident());
    }
}

TEST_CASE("the blocks of a deleted SSTable leave the cache") {
    EvenKeys<PagedBloom> table(2'000, 100'000);
    CHECK(table.find(0).value());
    CHECK(table.find(3'998).value());
    CHECK(table.cache->stats().bytes > table.cache->stats().metadata_bytes);
    std::exchange(table.reader, nullptr)->mark_obsolete();
    CHECK(table.cache->stats().bytes == 0);
}
