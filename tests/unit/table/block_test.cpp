// Tests searching within a block and detecting malformed blocks.

#include "table_fixture.hpp"

using namespace kvilt;
using namespace kvilt::ext;
using namespace kvilt::test;
using namespace kvilt::detail::sstable;

namespace {

OwnedRecord owned(const Record& record) { return {.key = std::string(record.key), .sequence = record.sequence}; }

// `count` records whose keys consist of `prefix_bytes` equal bytes and a letter.
Records with_prefix(std::size_t prefix_bytes, std::size_t count, std::size_t value_bytes = 1) {
    Records records;
    for (std::size_t n = 0; n < count; ++n)
        records.push_back({.key = std::string(prefix_bytes, 'p') + static_cast<char>('A' + n),
                           .sequence = 1,
                           .value = std::string(value_bytes, 'v')});
    return records;
}

struct Built {
    explicit Built(const Records& records, std::size_t key_bytes_per_entry = 1) {
        BlockBuilder builder(256_KiB, key_bytes_per_entry);
        for (const OwnedRecord& record : records) builder.add(record.record());
        BlockTrailer trailer;
        body = builder.finish(trailer);
        count = trailer.count;
        skip = trailer.skip;
    }
    BlockView view() const { return {body, count, skip}; }
    Records first_records() const {
        Records records;
        for (std::size_t restart = 0; restart < count; ++restart)
            records.push_back(owned(view().first_record(restart)));
        return records;
    }
    bool holds(const Records& records) const {
        std::size_t seen = 0, equal = 0;
        view().for_each([&](const Record& record) {
            equal += seen < records.size() && same(record, records[seen]);
            ++seen;
        });
        return seen == records.size() && equal == seen;
    }
    std::string body{};
    std::size_t count = 0;
    std::size_t skip = 0;
};

// Encodes `records` as one group in which keys share `shared` bytes, and checks every way of reading it.
void check_group(const Records& records, std::size_t shared, std::size_t slack) {
    std::string encoded{'\x80', '\0', static_cast<char>(records.size())};
    for (const OwnedRecord& record : records) {
        const std::size_t prefix = &record == &records.front() ? 0 : shared;
        if (prefix >= 0x80) encoded += static_cast<char>(prefix | 0x80);
        encoded += static_cast<char>(prefix >= 0x80 ? prefix >> 7 : prefix);
        Record delta = record.record();
        delta.key.remove_prefix(prefix);
        const std::size_t size = entry::bytes<1>(delta);
        encoded.resize(encoded.size() + size);
        entry::write<1>(encoded.data() + encoded.size() - size, delta, size);
    }
    encoded.append(slack, '\xff');
    const std::vector<char> bytes(encoded.begin(), encoded.end());
    const GroupReader reader(bytes.data(), bytes.data() + bytes.size());
    DecodedGroup group;
    REQUIRE(group.decode(reader));
    group.move_to_last();
    for (std::size_t n = records.size() - 1; n > 0; --n, group.previous()) REQUIRE(same(group.record(), records[n]));
    REQUIRE(same(group.record(), records.front()));
    REQUIRE(group.is_at_first());
    Record found;
    for (const OwnedRecord& record : records) {
        REQUIRE(GroupReader(reader).find(record.key, record.sequence, found));
        REQUIRE(same(found, record));
        if (record.sequence > 0) REQUIRE_FALSE(GroupReader(reader).find(record.key, record.sequence - 1, found));
        REQUIRE_FALSE(GroupReader(reader).find(Bytes(record.key).substr(0, shared), sequence_max, found));
    }
    REQUIRE_FALSE(group.decode({bytes.data(), bytes.data() + bytes.size() - slack - 1}));
}

} // namespace

TEST_CASE("searching a block finds the first restart point at or after any key") {
    const std::uint64_t seed = seed_of_run();
    INFO("KVILT_SEED=", seed);
    std::mt19937_64 random(seed);
    for (int round = 0; round < 200; ++round) {
        const Records records = edge_case_records(random(), 1 + random() % 40, 1 + random() % 3);
        const Built block(records);
        REQUIRE(block.view().check_body() == nullptr);
        REQUIRE(block.holds(records));
        const Records firsts = block.first_records();
        for (int probe = 0; probe < 60; ++probe) {
            const std::string key = probe % 2 == 0 ? edge_case_key(random) : records[random() % records.size()].key;
            const auto expected = std::lower_bound(
                firsts.begin(), firsts.end(), key,
                [](const OwnedRecord& record, const std::string& wanted) { return record.key < wanted; });
            REQUIRE(block.view().lower_bound(key) == static_cast<std::size_t>(expected - firsts.begin()));
        }
    }
}

TEST_CASE("keys that only differ after their heads are found correctly") {
    Records records;
    for (int i = 0; i < 100; ++i)
        records.push_back({.key = (i == 0 ? "a" : "shared prefix, and " + std::to_string(100 + i)), .sequence = 1});
    const Built block(records);
    CHECK(block.skip == 0);
    for (std::size_t i = 0; i < records.size(); ++i) {
        CHECK(block.view().lower_bound(records[i].key) == i);
        CHECK(block.view().lower_bound(records[i].key + '\0') == i + 1);
    }
}

TEST_CASE("heads begin after the common prefix up to a maximum") {
    const std::string shared(400, 's');
    CHECK(Built({{.key = "user1", .sequence = 1}, {.key = "user2", .sequence = 1}}).skip == 4);
    CHECK(Built({{.key = shared + "1", .sequence = 1}, {.key = shared + "2", .sequence = 1}}).skip == skip_max);
    CHECK(Built({{.key = "", .sequence = 1}, {.key = "2", .sequence = 1}}).skip == 0);
}

TEST_CASE("small records have little overhead") {
    const OwnedRecord record{.key = "0000000000000001", .sequence = 1'000'000, .value = std::string(99, 'v')};
    CHECK(entry::bytes(record.record()) == 120); // 16 + 99 bytes and a header of 5
}

TEST_CASE("entries are grouped only where their keys share a long prefix that is much of the entry") {
    CHECK(Built(with_prefix(23, 40)).count == 40);
    CHECK(Built(with_prefix(24, 40)).count == 3); // 16 + 16 + 8
    CHECK(Built(with_prefix(24, 40, 100)).count == 40);
    CHECK(Built(with_prefix(GroupReader::key_bytes_max - 1, 40)).count == 3);
    CHECK(Built(with_prefix(GroupReader::key_bytes_max, 40)).count == 40);
    CHECK(Built(with_prefix(60, 16)).body.size() == 176); // 16 whole entries would take 1,312 bytes
}

TEST_CASE("longer keys get longer groups of 4 to 16 entries") {
    CHECK(Built(with_prefix(30, 48), 16).count == 48 / 4);
    CHECK(Built(with_prefix(95, 48), 16).count == 48 / 6);
    CHECK(Built(with_prefix(95, 48), 12).count == 48 / 8);
    CHECK(Built(with_prefix(500, 48), 16).count == 48 / 16);
}

TEST_CASE("compare_keys and common_prefix find a difference at any position") {
    for (std::size_t bytes = 1; bytes < 34; ++bytes)
        for (std::size_t at = 0; at < bytes; ++at) {
            const std::string low = std::string(at, 'k') + '\x7f' + std::string(bytes - at - 1, '\xff');
            const std::string high = std::string(at, 'k') + '\x80' + std::string(bytes - at - 1, '\0');
            REQUIRE(common_prefix(low, high) == at);
            REQUIRE(compare_keys(low, high) < 0);
            REQUIRE(compare_keys(high, low) > 0);
            REQUIRE(compare_keys(low, low) == 0);
            REQUIRE(compare_keys(low, low + '\0') < 0);
        }
}

// The fast path also needs 64 bytes after an entry, so each group is read with several amounts of slack. The sanitizers
// check that nothing is read beyond it.
TEST_CASE("a group is read correctly on either side of every limit of the fast path") {
    for (const std::size_t shared : {0U, 63U, 64U, 65U, 127U, 128U, 129U, 500U})
        for (const std::size_t suffix : {1U, 31U, 32U, 64U, 65U, 523U})
            for (const std::size_t value : {0U, 127U, 128U})
                for (unsigned bits = 0; bits <= 56; bits += bits % 7 == 0 ? 1 : 6) {
                    Records records;
                    for (const char letter : {'\xfd', '\xfe', '\xff'})
                        records.push_back({.key = std::string(shared, 'p') + std::string(suffix, letter),
                                           .sequence = 0xd6'a5c3'9e71'b84fULL >> (56 - bits),
                                           .kind = value == 0 ? RecordKind::tombstone : RecordKind::put,
                                           .stamp = letter == '\xfe' && bits % 5 == 4 ? "stamp" : "",
                                           .value = std::string(value, letter)});
                    for (const std::size_t slack : {0U, 63U, 64U, 200U}) check_group(records, shared, slack);
                }
}

TEST_CASE("a group of 255 entries is decoded although kvilt never writes one") {
    std::string bytes("\x80\x00\xff", 3);
    for (int n = 0; n < 255; ++n) bytes += {static_cast<char>(n % 100), 1 << 2 | 1, 0, 7, 'k'};
    DecodedGroup group;
    REQUIRE(group.decode({bytes.data(), bytes.data() + bytes.size()}));
    for (std::size_t n = 1; n < 255; ++n) {
        group.next();
        REQUIRE(group.record().key == std::string(n % 100 + 1, 'k'));
    }
    CHECK(group.is_at_last());
}

// A mapped block can change after it was verified. The sanitizers check that all accesses stay within bounds.
TEST_CASE("decoding and searching a corrupt group is safe") {
    for (const std::size_t prefix : {30U, 127U, 128U, 129U, 1023U}) {
        const Records records = with_prefix(prefix, 16, 9);
        const Built block(records);
        std::vector<char> bytes(block.view().entry_at(0), block.view().entries_end());
        bytes.resize(bytes.size() + 64); // lets every entry take the fast path
        bytes.shrink_to_fit();
        DecodedGroup group;
        for (char& byte : bytes)
            for (int bit = 0; bit < 8; ++bit) {
                byte = static_cast<char>(byte ^ (1 << bit));
                GroupReader reader(bytes.data(), bytes.data() + bytes.size());
                if (group.decode(reader)) {
                    group.move_to_last();
                    REQUIRE(group.record().key.size() <= GroupReader::key_bytes_max);
                }
                Record found;
                if (reader.find(records.back().key, sequence_max, found)) REQUIRE(found.key == records.back().key);
                byte = static_cast<char>(byte ^ (1 << bit));
            }
    }
}

TEST_CASE("the prefix of a collection does not put its rows into groups") {
    const auto restarts = [](std::size_t own_bytes) {
        Records rows = with_prefix(own_bytes, 16);
        for (OwnedRecord& row : rows) row.key.insert(0, std::string(detail::row_marker) + "map's id.");
        return Built(rows).count;
    };
    CHECK(restarts(16) == 16);
    CHECK(restarts(40) == 1);
}

TEST_CASE("an old version of a key never starts a group") {
    const Records records = with_prefix(30, 3);
    BlockBuilder builder(4_KiB);
    CHECK(builder.add(records[0].record(), false) == 0);
    const std::size_t second = builder.add(records[1].record());
    CHECK(second != 0);
    CHECK(builder.add(records[2].record()) == second);
}

TEST_CASE("entries that are out of order within a group or after it are detected") {
    for (std::size_t first = 0; first < 19; ++first) {
        CAPTURE(first);
        Records records = with_prefix(30, 20);
        std::swap(records[first], records[first + 1]);
        CHECK(Built(records).view().check_body() != nullptr);
        records[first].key = records[first + 1].key; // two versions with the same sequence number
        CHECK(Built(records).view().check_body() != nullptr);
    }
}

TEST_CASE("a group that would rebuild an overlong key or share more than the previous key has is rejected") {
    Built block(with_prefix(GroupReader::key_bytes_max - 1, 2));
    const std::size_t second = block.body.find("Av") + 2; // `shared` takes two bytes, and the key's length follows
    SUBCASE("a suffix of two bytes") { block.body[second + 2] = 2 << 2 | 1; }
    SUBCASE("a prefix of 1025 bytes") { block.body.replace(second, 2, "\x81\x08"); }
    CHECK(Bytes(block.view().check_body()) == "an entry is malformed");
}

TEST_CASE("a block with any byte changed is safe to search and is malformed or has different entries") {
    Records records;
    SUBCASE("awkward keys") { records = edge_case_records(5, 12, 2); }
    SUBCASE("two groups") { records = with_prefix(30, 20); }
    Built block(records);
    for (std::size_t at = 0; at < block.body.size(); ++at)
        for (int bit = 0; bit < 8; ++bit) {
            const char before = block.body[at];
            block.body[at] = static_cast<char>(before ^ (1 << bit));
            if (block.view().check_body() == nullptr) {
                REQUIRE_FALSE(block.holds(records));
                for (const OwnedRecord& record : records)
                    REQUIRE(block.view().lower_bound(record.key) <= records.size());
            }
            block.body[at] = before;
        }
}

TEST_CASE("keys are found wherever they differ from the common prefix or from a head") {
    for (const std::size_t prefix : {1U, 7U, 8U, 9U, 15U, 16U, 17U, 23U})
        for (std::size_t rest = 1; rest < 10; ++rest) {
            Records records;
            for (const char first : {'a', 'b', 'c'})
                records.push_back({.key = std::string(prefix, 'p') + first + std::string(rest - 1, 'r'),
                                   .sequence = 1,
                                   .value = "v"});
            Built block(records);
            REQUIRE(block.skip == prefix);
            REQUIRE(block.view().check_body() == nullptr);
            for (std::size_t n = 0; n < records.size(); ++n) {
                const auto key = static_cast<std::size_t>(block.view().first_record(n).key.data() - block.body.data());
                for (std::size_t at = 0; at < prefix + std::min<std::size_t>(rest, 8); ++at) {
                    CAPTURE(at);
                    block.body[key + at] = static_cast<char>(block.body[key + at] ^ 1);
                    REQUIRE(block.view().check_body() != nullptr);
                    block.body[key + at] = static_cast<char>(block.body[key + at] ^ 1);
                }
            }
        }
}

TEST_CASE("entries are never read beyond their limit") {
    const OwnedRecord record{.key = "key", .sequence = 77, .stamp = "stamp", .value = "value"};
    std::string bytes(entry::bytes(record.record()), 'x');
    entry::write(bytes.data(), record.record(), bytes.size());
    Record read;
    CHECK(entry::read(bytes.data(), bytes.data() + bytes.size(), read) == bytes.data() + bytes.size());
    CHECK(same(read, record));
    for (std::size_t length = 1; length < bytes.size(); ++length) {
        const std::string cut = bytes.substr(0, length);
        CHECK(entry::read(cut.data(), cut.data() + cut.size(), read) == nullptr);
    }
    const std::string endless(32, '\xff');
    CHECK(entry::read(endless.data(), endless.data() + endless.size(), read) == nullptr);
}

TEST_CASE("a trailer whose sizes exceed its block is rejected") {
    const Built block(edge_case_records(7, 5, 1));
    const auto reason = [&](auto change) -> Bytes {
        BlockTrailer trailer{block.body.size(), block.body.size(), block.count, block.skip};
        change(trailer);
        std::string stored = block.body + std::string(BlockTrailer::bytes, '\0');
        trailer.write(stored.data(), stored.size(), 9);
        const char* const why = BlockTrailer::read(stored).check(stored, 9);
        return why == nullptr ? "" : why;
    };
    CHECK(reason([](BlockTrailer&) {}) == "");
    CHECK(reason([](BlockTrailer& trailer) { trailer.body_bytes += 8; }) != "");
    CHECK(reason([](BlockTrailer& trailer) { trailer.body_bytes = 0xffff'fff8; }) != "");
    CHECK(reason([](BlockTrailer& trailer) { trailer.payload_bytes -= 8; }) != "");
    CHECK(reason([](BlockTrailer& trailer) { trailer.count = 0; }) != "");
    CHECK(reason([](BlockTrailer& trailer) { trailer.count = 65'535; }) != "");
    CHECK(reason([](BlockTrailer& trailer) { trailer.compression = static_cast<compression::Kind>(9); }) != "");
    CHECK(reason([](BlockTrailer& trailer) { // a decompression bomb: more than a thousand times larger
              trailer.compression = compression::Kind::zstd;
              trailer.body_bytes *= 2000;
          }) != "");
}
