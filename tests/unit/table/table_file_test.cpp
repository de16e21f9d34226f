// Checks that every way of reading an SSTable returns exactly the records that were written.

#include "table_fixture.hpp"

using namespace kvilt;
using namespace kvilt::ext;
using namespace kvilt::test;

#define COMPOSITIONS                                                                                                   \
    Composition<filter::Locator, compression::None, reads::Mapped>,                                                    \
        Composition<filter::Bloom<10>, compression::None, reads::Mapped>,                                              \
        Composition<filter::None, compression::None, reads::Cached, threads::One>,                                     \
        Composition<filter::Locator, Lz4, reads::Cached>, Composition<filter::Bloom<8>, Zstd, reads::Cached>

namespace {

constexpr std::size_t block_bytes = 512; // gives many blocks with few records

std::size_t lower_bound(const Records& records, const std::string& key) {
    return static_cast<std::size_t>(
        std::lower_bound(records.begin(), records.end(), key,
                         [](const OwnedRecord& record, const std::string& wanted) { return record.key < wanted; }) -
        records.begin());
}

// Keys to look up: each key of `records`, its successor, a close predecessor, and other keys.
std::vector<std::string> probes(const Records& records, std::uint64_t seed) {
    std::mt19937_64 random(seed);
    std::vector<std::string> keys{"", std::string(70'000, '\xff')};
    for (const OwnedRecord& record : records) {
        keys.push_back(record.key);
        keys.push_back(record.key + '\0');
        if (!record.key.empty()) keys.push_back(record.key.substr(0, record.key.size() - 1));
        keys.push_back(edge_case_key(random));
    }
    return keys;
}

template <class Cursor>
bool is_at(const Cursor& cursor, const Records& records, std::size_t at) {
    if (!cursor.status()) return false;
    return at < records.size() ? cursor.valid() && same(cursor.record(), records[at]) : !cursor.valid();
}

template <class Reader>
void check_walks(const Reader& reader, const Records& records) {
    typename Reader::Cursor cursor(reader);
    cursor.seek_first();
    for (std::size_t at = 0; at <= records.size(); ++at) {
        REQUIRE(is_at(cursor, records, at));
        if (!cursor.valid()) break;
        const Bytes key = cursor.record().key;
        cursor.next();
        REQUIRE(key == records[at].key); // a key survives one step
    }
    cursor.seek_last();
    for (std::size_t left = records.size(); left > 0; --left) {
        REQUIRE(is_at(cursor, records, left - 1));
        const Bytes key = cursor.record().key;
        cursor.previous();
        REQUIRE(key == records[left - 1].key);
    }
    REQUIRE(is_at(cursor, records, records.size()));
}

// Moves a cursor back and forth at random, and sometimes asks it in advance where a step would lead.
template <class Reader>
void check_random_steps(const Reader& reader, const Records& records, std::uint64_t seed) {
    std::mt19937_64 random(seed);
    typename Reader::Cursor cursor(reader);
    for (std::size_t walk = 0; walk < 20; ++walk) {
        std::size_t at = random() % records.size();
        cursor.seek(records[at].key);
        at = lower_bound(records, records[at].key);
        for (std::size_t step = 0; step < 60 && at < records.size(); ++step) {
            REQUIRE(is_at(cursor, records, at));
            for (std::size_t looks = random() % 3; looks > 0; --looks) {
                const bool forwards = random() % 2 == 0;
                const Record* const seen = cursor.peek_next(forwards);
                const std::size_t there = forwards ? at + 1 : at - 1;
                if (seen != nullptr) REQUIRE((there < records.size() && same(*seen, records[there])));
            }
            const bool forwards = random() % 2 == 0;
            forwards ? cursor.next() : cursor.previous();
            at = forwards ? at + 1 : at - 1;
        }
        if (at >= records.size()) REQUIRE(is_at(cursor, records, records.size()));
    }
}

template <class Reader>
void check_seeks(const Reader& reader, const Records& records, std::uint64_t seed) {
    typename Reader::Cursor cursor(reader);
    for (const std::string& key : probes(records, seed)) {
        const std::size_t at = lower_bound(records, key);
        cursor.seek(key);
        REQUIRE(is_at(cursor, records, at));
        if (cursor.valid()) cursor.next();
        REQUIRE(is_at(cursor, records, std::min(at + 1, records.size())));
        cursor.seek(key);
        if (cursor.valid()) cursor.previous();
        REQUIRE(is_at(cursor, records, at == 0 || at == records.size() ? records.size() : at - 1));
        cursor.seek_before(key);
        REQUIRE(is_at(cursor, records, at == 0 ? records.size() : at - 1));
        if (cursor.valid()) cursor.next();
        REQUIRE(is_at(cursor, records, at == 0 ? records.size() : at));
    }
}

template <class Reader>
void check_finds(const Reader& reader, const Records& records, std::uint64_t seed) {
    const auto check = [&](const std::string& key, Sequence at) {
        std::size_t expected = lower_bound(records, key);
        while (expected < records.size() && records[expected].key == key && records[expected].sequence > at) ++expected;
        const bool present = expected < records.size() && records[expected].key == key;
        typename Reader::Found found;
        const auto answer = reader.find(key, hash_key(key), at, found);
        REQUIRE_MESSAGE(answer.ok(), answer.error().message());
        REQUIRE(*answer == present);
        if (present) REQUIRE(same(found.record, records[expected]));
    };
    for (const std::string& key : probes(records, seed)) check(key, sequence_max);
    for (const OwnedRecord& record : records)
        for (const Sequence at : {record.sequence, record.sequence - 1, record.sequence + 1}) check(record.key, at);
}

template <class C>
void check_all(const Records& records, std::uint64_t seed, const detail::sstable::TableFileOptions& options) {
    Fixture fixture;
    const TableFile file = fixture.build<typename C::Filter, typename C::Compression>(records, 12, options);
    CHECK(file.entries == records.size());
    CHECK(file.bytes == fixture.bytes().size());
    CHECK(file.key_first == records.front().key);
    CHECK(file.key_last == records.back().key);
    const auto reader = open_table<typename C::Reader>(fixture, file);
    CHECK(reader->file() == file);
    check_walks(*reader, records);
    check_random_steps(*reader, records, seed);
    check_seeks(*reader, records, seed);
    check_finds(*reader, records, seed);
    const auto verified = reader->verify();
    REQUIRE_MESSAGE(verified.ok(), verified.error().message());
    CHECK(*verified == file.bytes);
}

} // namespace

TEST_CASE_TEMPLATE("an SSTable returns exactly the records that were written", C, COMPOSITIONS) {
    const std::uint64_t seed = seed_of_run();
    INFO("KVILT_SEED=", seed);
    check_all<C>(edge_case_records(seed, 1, 1), seed, {.block_bytes = block_bytes});
    check_all<C>(edge_case_records(seed, 400, 1), seed, {.block_bytes = block_bytes});
    check_all<C>(edge_case_records(seed, 300, 6), seed, {.block_bytes = block_bytes});
    check_all<C>(edge_case_records(seed, 600, 3), seed, {});
}

TEST_CASE_TEMPLATE("prefix-compressed keys and their versions are found from every direction", C, COMPOSITIONS) {
    std::set<std::string> keys;
    for (std::uint64_t n = 0; n < 150; ++n) {
        const std::string key = "https://www.example.com/" + std::string(mix(n) % 3 * 20, 'd') + std::to_string(n);
        keys.insert({key, key + std::string(n % 50 == 0 ? 1000 : n % 40, '\0')});
    }
    Records records;
    for (const std::string& key : keys)
        for (Sequence version = 1 + hash_key(key) % (hash_key(key) % 20 == 0 ? 90 : 3); version > 0; --version) {
            const std::uint64_t draw = mix(records.size());
            records.push_back({.key = key,
                               .sequence = version << 3 * (key.size() % 16),
                               .kind = draw % 5 == 0 ? RecordKind::tombstone : RecordKind::put,
                               .stamp = draw % 7 == 0 ? "stamp" : "",
                               .value = std::string(draw % 5 == 0 ? 0 : draw % (draw % 31 == 0 ? 700 : 12), 'v')});
        }
    check_all<C>(records, 1, {.block_bytes = block_bytes});
    check_all<C>(records, 1, {});
}

// No block fits in the cache, so each is freed as soon as the cursor unpins it.
TEST_CASE_TEMPLATE("a key survives a step into another block or file", C, COMPOSITIONS) {
    for (const std::string prefix : {"user/", "https://www.example.com/a/long/path/"}) {
        Records records;
        for (int n = 100; n < 400; ++n) records.push_back({.key = prefix + std::to_string(n), .sequence = 1});
        Fixture fixture;
        const auto file =
            fixture.build<typename C::Filter, typename C::Compression>(records, 12, {.block_bytes = block_bytes});
        const auto reader = open_table<typename C::Reader>(fixture, file, 1);
        check_walks(*reader, records);
        for (const bool forwards : {true, false}) {
            typename C::Reader::Cursor cursor(*reader);
            forwards ? cursor.seek_last() : cursor.seek_first();
            const Bytes key = cursor.record().key;
            forwards ? cursor.next() : cursor.previous();
            cursor.switch_to(*reader);
            forwards ? cursor.seek_first() : cursor.seek_last();
            CHECK(key == (forwards ? records.back() : records.front()).key);
        }
    }
}

// A lookup skips the comparison if the entry's key has the address of the wanted key.
TEST_CASE("a prefix of a key that a cursor returned is not found") {
    using Reader = detail::sstable::TableReader<filter::Locator, compression::None, reads::Mapped, threads::One>;
    Fixture fixture;
    const auto reader =
        open_table<Reader>(fixture, fixture.build<filter::Locator, compression::None>({{.key = "key", .sequence = 1}}));
    Reader::Cursor cursor(*reader);
    cursor.seek_first();
    const Bytes key = cursor.record().key;
    Reader::Found found;
    CHECK(reader->find(key, hash_key(key), 1, found).value());
    CHECK_FALSE(reader->find(key.substr(0, 2), hash_key(key), 1, found).value()); // as if the hashes collided
}

TEST_CASE("only a file with prefix-compressed keys has format version 2") {
    const auto version_with = [](const std::string& prefix) {
        Fixture fixture;
        Records records{{.key = prefix + "1", .sequence = 1}, {.key = prefix + "2", .sequence = 1}};
        records.push_back({.key = "z", .sequence = 1, .value = std::string(5000, 'v')}); // a last block without groups
        fixture.build<filter::Locator, compression::None>(records);
        return int{fixture.bytes()[fixture.bytes().size() - detail::sstable::Footer::bytes + 8]};
    };
    CHECK(version_with("user/") == 1);
    CHECK(version_with("https://www.example.com/") == 2);
}

TEST_CASE_TEMPLATE("one key can have versions in many blocks", C, COMPOSITIONS) {
    Records records{{.key = "a", .sequence = 7}};
    for (Sequence sequence = 3000; sequence > 2000; --sequence)
        records.push_back({.key = "hot", .sequence = sequence, .value = std::to_string(sequence)});
    records.push_back({.key = "hot\0z", .sequence = 5});
    check_all<C>(records, 1, {.block_bytes = block_bytes});
}

TEST_CASE_TEMPLATE("keys and stamps of maximum size and large values are stored", C, COMPOSITIONS) {
    const std::string long_key(key_bytes_max - 1, 'k');
    Records records{{.key = "", .sequence = 1},
                    {.key = long_key, .sequence = sequence_max, .stamp = std::string(stamp_bytes_max, 's')},
                    {.key = long_key + "a", .sequence = 3, .value = std::string(3'000'000, 'v')},
                    {.key = long_key + "b", .sequence = 0, .kind = RecordKind::tombstone},
                    {.key = "z", .sequence = 9, .value = "after"}};
    check_all<C>(records, 1, {});
}

TEST_CASE("the wide locator finds values beyond the limit of the narrow one") {
    Records records;
    for (int i = 100; i < 140; ++i)
        records.push_back({.key = std::to_string(i), .sequence = 1, .value = std::string(4'000'000, 'v')});
    Fixture fixture;
    const TableFile file = fixture.build<filter::Locator, compression::None>(records);
    const auto reader =
        open_table<detail::sstable::TableReader<filter::Locator, compression::None, reads::Mapped>>(fixture, file);
    check_finds(*reader, records, 1);
}

TEST_CASE("a file can be read with a different filter policy and read policy") {
    const Records records = edge_case_records(3, 200, 2);
    Fixture fixture;
    const TableFile file = fixture.build<filter::Bloom<10>, compression::None>(records);
    check_finds(
        *open_table<detail::sstable::TableReader<filter::Locator, compression::None, reads::Mapped>>(fixture, file),
        records, 1);
    check_finds(*open_table<detail::sstable::TableReader<filter::None, Lz4, reads::Cached>>(fixture, file), records, 1);
}

TEST_CASE("files of another store or another format version are rejected") {
    Fixture fixture;
    const TableFile file = fixture.build<filter::None, Lz4>(edge_case_records(3, 20, 1));
    using Right = detail::sstable::TableReader<filter::None, Lz4, reads::Cached>;
    TableContext other = fixture.context;
    ++other.identity;
    const auto stranger = Right::open(other, file, cache_of<Right>());
    REQUIRE_FALSE(stranger);
    CHECK(stranger.error() == Errc::incompatible);
    std::string& bytes = fixture.bytes();
    char* const footer = bytes.data() + bytes.size() - detail::sstable::Footer::bytes;
    footer[8] = 3;
    detail::coding::store(footer + 88, checksum64({footer, 88}, 0));
    const auto newer = Right::open(fixture.context, file, cache_of<Right>());
    REQUIRE_FALSE(newer);
    CHECK(newer.error() == Errc::incompatible);
}

TEST_CASE("a file with another compression is rejected and the error suggests a fix") {
    if constexpr (std::is_same_v<Lz4, Zstd> || std::is_same_v<Lz4, compression::None>) {
        MESSAGE("skipped: lz4 and zstd are not both installed");
    } else {
        Fixture fixture;
        const TableFile file = fixture.build<filter::None, Lz4>(edge_case_records(3, 20, 1));
        using Reader = detail::sstable::TableReader<filter::None, Zstd, reads::Cached>;
        const auto zstd = Reader::open(fixture.context, file, cache_of<Reader>());
        REQUIRE_FALSE(zstd);
        CHECK(zstd.error() == Errc::incompatible);
        CHECK(zstd.error().message().find("compressed with lz4") != std::string::npos);
    }
}

TEST_CASE("a file that is not the one in the manifest is rejected") {
    Fixture fixture;
    const TableFile file = fixture.build<filter::Locator, compression::None>(edge_case_records(3, 20, 2));
    using Reader = detail::sstable::TableReader<filter::Locator, compression::None, reads::Mapped>;
    const auto refused = [&](auto change) {
        TableFile wrong = file;
        change(wrong);
        const auto reader = Reader::open(fixture.context, wrong, nullptr);
        const auto loaded = reader ? (*reader)->load() : std::unexpected(reader.error());
        return !loaded && loaded.error() == Errc::corruption;
    };
    CHECK(refused([](TableFile& wrong) { ++wrong.bytes; }));
    CHECK(refused([](TableFile& wrong) { ++wrong.entries; }));
    CHECK(refused([](TableFile& wrong) { ++wrong.tombstones; }));
    CHECK(refused([](TableFile& wrong) { --wrong.sequence_lowest; }));
    CHECK(refused([](TableFile& wrong) { ++wrong.sequence_highest; }));
    CHECK(refused([](TableFile& wrong) { wrong.key_first += 'x'; }));
    CHECK(refused([](TableFile& wrong) { wrong.key_last += 'x'; }));
    CHECK_FALSE(refused([](TableFile& wrong) { wrong.level = 5, wrong.run = 9; }));
    fixture.files.files[detail::sstable::table_path(fixture.context, 13)] =
        fixture.files.files[detail::sstable::table_path(fixture.context, 12)];
    CHECK(refused([](TableFile& wrong) { wrong.number = 13; }));
    TableFile missing = file;
    missing.number = 14;
    CHECK(Reader::open(fixture.context, missing, nullptr).error() == Errc::not_found);
}

TEST_CASE("a builder rejects invalid records and never overwrites a file") {
    Fixture fixture;
    using Builder = detail::sstable::TableBuilder<filter::Locator, compression::None>;
    {
        auto builder = Builder::create(fixture.context, 12);
        REQUIRE(builder);
        CHECK(Builder::create(fixture.context, 12).error() == Errc::exists);
        CHECK(builder->finish().error() == Errc::invalid_argument); // an empty table
        REQUIRE(builder->add({.key = "b", .sequence = 5}));
        CHECK(builder->add({.key = "a", .sequence = 4}).error() == Errc::invalid_argument);
        CHECK(builder->add({.key = "b", .sequence = 5}).error() == Errc::invalid_argument);
        CHECK(builder->add({.key = "b", .sequence = 6}).error() == Errc::invalid_argument);
        CHECK(builder->add({.key = "c", .sequence = sequence_max + 1}).error() == Errc::invalid_argument);
        const std::string long_key(key_bytes_max + key_prefix_bytes_max + 1, 'k');
        CHECK(builder->add({.key = long_key, .sequence = 4}).error() == Errc::invalid_argument);
        CHECK(builder->entries() == 1);
        CHECK(builder->bytes() > 0);
        CHECK(fixture.files.files.size() == 1);
    }
    CHECK(fixture.files.files.empty()); // the unfinished file was removed
    CHECK(Builder::create(fixture.context, 12, {.block_bytes = 100}).error() == Errc::invalid_option);
}

TEST_CASE("scans ask the kernel to read ahead but rarely if all pages are in memory") {
    using Reader = detail::sstable::TableReader<filter::None, compression::None, reads::Mapped, threads::One>;
    Fixture fixture;
    Records records;
    for (std::size_t n = 0; n < 100; ++n)
        records.push_back({.key = std::to_string(1000 + n), .sequence = n + 1, .value = std::string(1000, 'v')});
    const auto reader = open_table<Reader>(fixture, fixture.build<filter::None, compression::None>(records));
    typename Reader::Cursor cursor(*reader);
    cursor.seek_first(); // loads the index of the file
    const auto asked = [&](int walks) {
        const std::size_t before = fixture.files.advised.will_need;
        for (int walk = 0; walk < walks; ++walk) {
            cursor.seek_first();
            for (int step = 0; step < 22; ++step) cursor.next(); // four blocks are still announced, not eight
        }
        return fixture.files.advised.will_need - before;
    };
    fixture.files.advised.in_memory = false;
    CHECK(asked(100) == 100);
    fixture.files.advised.in_memory = true;
    CHECK(asked(32) == 32);
    CHECK(asked(160) == 10);
    fixture.files.advised.in_memory = false;
    CHECK(asked(16) >= 1); // the first calls find out
    CHECK(asked(100) == 100);
}

TEST_CASE_TEMPLATE("a file in memory makes no requests and a file on disk requests each range", Filter, filter::Locator,
                   filter::None) {
    using Reader = detail::sstable::TableReader<Filter, compression::None, reads::Mapped, threads::One>;
    using namespace std::chrono_literals;
    std::size_t value_bytes = 0;
    SUBCASE("small values") { value_bytes = 100; }
    SUBCASE("large values") { value_bytes = 20'000; }
    Fixture fixture;
    Records records;
    for (std::size_t n = 0; n < (value_bytes == 100 ? 1000 : 20); ++n)
        records.push_back({.key = std::to_string(1000 + n), .sequence = 1, .value = std::string(value_bytes, 'v')});
    const auto reader = open_table<Reader>(fixture, fixture.build<Filter, compression::None>(records));
    reader->load().value();
    MappingAdvice& advised = fixture.files.advised;
    // Looks up every key as get_many() does, and returns the number of requests to the kernel.
    const auto look_up_all = [&] {
        const std::size_t before = advised.will_need;
        for (const OwnedRecord& record : records) {
            REQUIRE(reader->request_entry(record.key, hash_key(record.key)));
            typename Reader::Found found;
            REQUIRE(reader->find(record.key, hash_key(record.key), 1, found).value());
            REQUIRE(found.record.cell.value == record.value);
        }
        return advised.will_need - before;
    };
    CHECK(look_up_all() == 0); // also verifies every block
    CHECK(look_up_all() == 0);

    fixture.clock.step = 100us;
    advised.in_memory = false;
    CHECK(look_up_all() != 0);
    CHECK(look_up_all() >= records.size());
    const std::size_t before_seek = advised.will_need;
    typename Reader::Cursor cursor(*reader);
    cursor.seek_index("1010");
    CHECK(advised.will_need == before_seek + 1);

    fixture.clock.step = 0us;
    advised.in_memory = true;
    CHECK(look_up_all() + look_up_all() <= 64);
    CHECK(look_up_all() == 0);
}

TEST_CASE("single lookups notice that a verified file has left memory") {
    using Reader = detail::sstable::TableReader<filter::Locator, compression::None, reads::Mapped, threads::One>;
    using namespace std::chrono_literals;
    Fixture fixture;
    Records records;
    for (int n = 1000; n < 2000; ++n)
        records.push_back({.key = std::to_string(n), .sequence = 1, .value = std::string(100, 'v')});
    const auto reader = open_table<Reader>(fixture, fixture.build<filter::Locator, compression::None>(records));
    reader->load().value();
    const auto requests_of_lookups = [&] {
        const std::size_t before = fixture.files.advised.will_need;
        for (const OwnedRecord& record : records) {
            Reader::Found found;
            REQUIRE(reader->find(record.key, hash_key(record.key), 1, found).value());
        }
        return fixture.files.advised.will_need - before;
    };
    CHECK(requests_of_lookups() + requests_of_lookups() == 0);
    fixture.clock.step = 100us;
    fixture.files.advised.in_memory = false;
    CHECK(requests_of_lookups() != 0);
}

TEST_CASE("a file on disk skips its locator only while nearly all lookups find their key") {
    using Reader = detail::sstable::TableReader<filter::Locator, compression::None, reads::Mapped, threads::One>;
    using namespace std::chrono_literals;
    const Records records = edge_case_records(3, 300, 3);
    Fixture fixture;
    const auto reader = open_table<Reader>(fixture, fixture.build<filter::Locator, compression::None>(records));
    fixture.clock.step = 100us;
    fixture.files.advised.in_memory = false;
    const auto uses_locator_after = [&](std::size_t absent_one_in) {
        for (std::size_t n = 1; n <= records.size(); ++n) {
            const bool absent = n % absent_one_in == 0;
            const std::string key = records[n - 1].key + (absent ? "absent" : "");
            Reader::Found found;
            REQUIRE(reader->find(key, hash_key(key), sequence_max, found).value() == !absent);
        }
        const std::size_t before = fixture.files.advised.will_need;
        reader->request_filter(0);
        return fixture.files.advised.will_need != before;
    };
    CHECK(uses_locator_after(4));
    CHECK_FALSE(uses_locator_after(50));
    CHECK(uses_locator_after(4));
    CHECK_FALSE(uses_locator_after(50));
    check_finds(*reader, records, 1); // with and without the locator
}

TEST_CASE("a compaction reads ahead in small windows and requests evicted pages again") {
    using Reader = detail::sstable::TableReader<filter::None, compression::None, reads::Mapped, threads::One>;
    constexpr std::size_t file_bytes = 4_MiB;
    for (const std::size_t value_bytes : {std::size_t{100}, 64_KiB}) {
        Fixture fixture;
        Records records;
        for (std::size_t n = 0; n < file_bytes / value_bytes; ++n)
            records.push_back({.key = std::to_string(100'000 + n), .value = std::string(value_bytes, 'v')});
        const auto reader = open_table<Reader>(fixture, fixture.build<filter::None, compression::None>(records));
        reader->load().value();
        fixture.files.advised = {.will_need = 0, .in_memory = false};
        Reader::Cursor cursor(*reader, detail::sstable::CacheUse::bypass);
        for (cursor.seek_first(); cursor.valid();) cursor.next();
        CHECK(fixture.files.advised.largest_bytes <= 1_MiB);
        if (value_bytes == 100) CHECK(fixture.files.advised.will_need >= file_bytes / 128_KiB);
    }
}

TEST_CASE("verify reads many blocks from the device at once") {
    using Reader = detail::sstable::TableReader<filter::None, compression::None, reads::Mapped, threads::One>;
    Fixture fixture;
    Records records;
    for (std::size_t n = 0; n < 300; ++n) // each has a block of its own
        records.push_back({.key = std::to_string(1000 + n), .sequence = 1, .value = std::string(4000, 'v')});
    const auto reader = open_table<Reader>(fixture, fixture.build<filter::None, compression::None>(records));
    fixture.files.advised = {.will_need = 0, .in_memory = false};
    reader->verify().value();
    CHECK(fixture.files.advised.will_need == 2 + 2); // for the footer, for filter and index, and twice for blocks
}

TEST_CASE("files are written in aligned 2 MiB chunks plus a remainder") {
    Records records;
    for (int i = 0; i < 40'000; ++i)
        records.push_back({.key = std::to_string(100'000 + i), .sequence = 1, .value = std::string(100, 'v')});
    records.push_back({.key = "2", .sequence = 1, .value = std::string(5_MiB, 'w')});
    Fixture fixture;
    const TableFile file = fixture.build<filter::Locator, compression::None>(records);
    std::uint64_t end = 0;
    for (const Written& write : fixture.files.writes) {
        CHECK(write.offset == end);
        end += write.bytes;
        CHECK(write.bytes == std::min<std::uint64_t>(2_MiB, file.bytes - write.offset));
    }
    CHECK(end == file.bytes);
    CHECK(fixture.files.writes.size() >= 5);
}

TEST_CASE("with direct I/O only whole chunks of blocks bypass the page cache and the file is identical") {
    Fixture fixture;
    detail::sstable::DirectWriter writer;
    const auto build = [&](bool direct) {
        fixture.files.files.clear();
        fixture.files.writes.clear();
        auto builder =
            detail::sstable::TableBuilder<filter::Locator, compression::None>::create(fixture.context, 12).value();
        if (direct) builder.use_direct_io(writer);
        const std::string value(100, 'v');
        for (int i = 0; i < 100'000; ++i)
            builder.add({std::to_string(100'000 + i), 1, {.kind = RecordKind::put, .value = value}}).value();
        builder.finish().value();
        return fixture.bytes();
    };
    const std::string expected = build(false);
    for (const Written& write : fixture.files.writes) CHECK_FALSE(write.direct);
    CHECK(build(true) == expected);
    const std::uint64_t data_bytes =
        detail::sstable::Footer::read(Bytes(expected).substr(expected.size() - detail::sstable::Footer::bytes),
                                      expected.size())
            ->data_bytes;
    for (const Written& write : fixture.files.writes) CHECK(write.direct == (write.offset + 2_MiB <= data_bytes));
    CHECK(data_bytes > 4_MiB);
}

TEST_CASE("an obsolete file is deleted when its last reader finishes") {
    Fixture fixture;
    const TableFile file = fixture.build<filter::Locator, compression::None>({{.key = "a", .sequence = 1}});
    using Reader = detail::sstable::TableReader<filter::Locator, compression::None, reads::Mapped>;
    auto reader = open_table<Reader>(fixture, file);
    auto second = reader;
    reader->mark_obsolete();
    reader.reset();
    CHECK(fixture.files.files.size() == 1);
    Reader::Found found;
    CHECK(second->find("a", hash_key("a"), sequence_max, found).value());
    second.reset();
    CHECK(fixture.files.files.empty());
}

#undef COMPOSITIONS

TEST_CASE("a small write buffer never leaves only a part of the first block in the file") {
    Fixture fixture;
    auto builder = detail::sstable::TableBuilder<filter::None, compression::None>::create(fixture.context, 12).value();
    builder.limit_buffer(16_KiB);
    const std::string value(40_KiB, 'v');
    for (const Bytes key : {"a", "b", "c"}) {
        builder.add({.key = key, .cell = {.value = value}}).value();
        CHECK((fixture.bytes().empty() || fixture.bytes().size() > value.size()));
    }
    CHECK(!fixture.bytes().empty());
}
