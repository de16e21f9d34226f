#include <kvilt/memtable/cache.hpp>
#include <kvilt/memtable/hash.hpp>
#include <kvilt/testing/laws/memtable_threads.hpp>
#include <kvilt/testing/reference_memtable.hpp>

#include <doctest/doctest.h>

#include "../seed.hpp"
#include <bit>
#include <cstring>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

// Makes keys of eight bytes with a chosen hash, by inverting the last steps of XXH3 without a seed.
class ChosenKeys {
public:
    std::string of(std::uint64_t hash) const {
        const std::uint64_t halves = std::rotl(before_mixing(hash) ^ secret_, 32);
        std::string key(8, '\0');
        std::memcpy(key.data(), &halves, 8);
        return key;
    }

private:
    static std::uint64_t before_mixing(std::uint64_t hash) {
        constexpr std::uint64_t factor = 0x9FB21C651E98DF25ULL;
        std::uint64_t inverse = factor;
        for (int step = 0; step < 6; ++step) inverse *= 2 - factor * inverse;
        hash = (hash ^ (hash >> 28) ^ (hash >> 56)) * inverse;
        hash = (hash ^ ((hash >> 35) + 8)) * inverse;
        for (int turn = 0; turn < 63; ++turn) hash ^= std::rotl(hash, 49) ^ std::rotl(hash, 24);
        return hash;
    }

    std::uint64_t secret_ = before_mixing(hash_key(std::string(8, '\0')));
};

constexpr std::uint64_t agreeing_hashes = 0xABCDEF1234560000; // and the next 65,535 values

template <class Index>
std::size_t bytes_with_agreeing_hashes(Index& index, std::uint64_t keys) {
    const ChosenKeys chosen;
    REQUIRE(hash_key(chosen.of(agreeing_hashes + 7)) == agreeing_hashes + 7);
    laws::detail::RecordArena arena;
    for (std::uint64_t n = 0; n < keys; ++n) index.put(arena.record(chosen.of(agreeing_hashes + n)));
    for (std::uint64_t n = 0; n < keys; n += 100) REQUIRE(index.find(chosen.of(agreeing_hashes + n)) != nullptr);
    CHECK(index.count() == keys);
    return index.bytes_used();
}

// The reference memtable with a planted bug.
struct PlantedMemTable : memtable::Reference {
    enum class Bug { finds_nothing, seeks_before_inclusively, restarts_after_changes };
    static inline Bug bug{};

    struct Index : Reference::Index {
        using Reference::Index::Index;
        LogRecord* find(Bytes key) const { return bug == Bug::finds_nothing ? nullptr : Reference::Index::find(key); }

        struct Cursor : Reference::Index::Cursor {
            using Correct = Reference::Index::Cursor;
            explicit Cursor(const Index& of) : Correct(of), index(of), count(of.count()) {}
            void seek_before(Bytes key) {
                Correct::seek_before(std::string(key).append(bug == Bug::seeks_before_inclusively ? 1 : 0, '\0'));
            }
            void next() {
                bug == Bug::restarts_after_changes&& index.count() != count ? seek_first() : Correct::next();
            }
            const Index& index;
            std::size_t count;
        };
    };
};

} // namespace

TEST_CASE("the reference memtable satisfies the memtable laws") {
    MESSAGE("KVILT_SEED=", seed());
    CHECK(laws::check_memtable<memtable::Reference>(seed(), 400, 500) == "");
}

TEST_CASE("the laws catch a memtable that misses keys, misplaces cursors or uses too much memory") {
    using Bug = PlantedMemTable::Bug;
    const auto violation = [](Bug bug) {
        PlantedMemTable::bug = bug;
        return laws::check_memtable<PlantedMemTable>(1, 100, 100);
    };
    CHECK(violation(Bug::seeks_before_inclusively).starts_with("seek_before() does not find the last key"));
    CHECK(violation(Bug::restarts_after_changes).starts_with("a cursor returns keys out of order"));
    CHECK(violation(Bug::finds_nothing).starts_with("find() does not return a key's newest record"));
    CHECK(laws::check_memtable_memory<PlantedMemTable>(100'000, 1, 10, 100) ==
          "a key that was not erased is missing (seed 1)");
    CHECK(laws::check_memtable_memory<PlantedMemTable>(100, 1, 10, 100).starts_with("the index still uses "));
}

TEST_CASE("hash memtables satisfy the laws") {
    MESSAGE("KVILT_SEED=", seed());
    CHECK(laws::check_memtable<memtable::Hash<>>(seed()) == "");
    CHECK(laws::check_memtable<memtable::Hash<threads::Many>>(seed() + 1) == "");
    CHECK(laws::check_memtable<memtable::Cache<>>(seed() + 2) == "");
    CHECK(laws::check_memtable<memtable::Cache<threads::Many>>(seed() + 3) == "");
}

TEST_CASE("inserting and erasing keys in a hash memtable leaks no memory") {
    CHECK(laws::check_memtable_memory<memtable::Hash<>>(100'000, seed(), 1000, fewer_if_sanitized(100'000)) == "");
    CHECK(laws::check_memtable_memory<memtable::Hash<threads::Many>>(300'000, seed(), 1000,
                                                                     fewer_if_sanitized(100'000)) == "");
}

TEST_CASE("readers of a hash memtable miss no key while a writer changes it") {
    MESSAGE("KVILT_SEED=", seed());
    CHECK(laws::check_memtable_readers<memtable::Hash<threads::Many>>(seed()) == "");
    CHECK(laws::check_memtable_readers<memtable::Cache<threads::Many>>(seed() + 1) == "");
}

TEST_CASE("a hash memtable grows bucket by bucket and shrinks again") {
    using Hash = memtable::Hash<>;
    Epochs<threads::One> epochs;
    Hash::Index index({}, epochs);
    CHECK(index.bytes_used() < 8_KiB);
    laws::detail::RecordArena arena;
    std::vector<LogRecord*> records;
    for (std::uint64_t i = 0; i < 100'000; ++i) {
        records.push_back(arena.record(laws::detail::decimal_key(i)));
        index.put(records.back());
    }
    CHECK(index.bytes_used() < 100'000 * 40);
    std::size_t found = 0;
    for (std::uint64_t i = 0; i < 200'000; ++i) found += index.find(laws::detail::decimal_key(i)) != nullptr;
    CHECK(found == 100'000);
    for (LogRecord* record : records) index.erase(record);
    CHECK(index.count() == 0);
    index.for_each([](LogRecord*) { FAIL("an erased key is still visited"); });
    for (LogRecord* record : records) index.put(record);
    CHECK(index.count() == 100'000);
}

TEST_CASE("a full bucket's filter passes all its keys and rejects most others") {
    using Bucket = memtable::detail::HashBucket<threads::One, true>;
    constexpr unsigned slot_bits = 12;
    const kvilt::detail::ZeroedPages memory(Bucket::bytes_for(slot_bits));
    const memtable::detail::HashBucketRef<threads::One, true> bucket(::new (memory.data()) Bucket(0), slot_bits);
    laws::detail::RecordArena arena;
    const LogRecord* const record = arena.record("key");
    const std::uint64_t keys = bucket.used_max();
    for (std::uint64_t n = 0; n < keys; ++n) bucket.add({record, mix(n)}, bucket.directory_bits(mix(n)));
    std::uint64_t present = 0;
    std::uint64_t false_positives = 0;
    for (std::uint64_t n = 0; n < keys; ++n) {
        present += bucket.may_contain(mix(n));
        false_positives += bucket.may_contain(mix(keys + n));
    }
    CHECK(present == keys);
    CHECK(false_positives < keys / 5);
}

TEST_CASE("an erase leaves a deleted slot only if a probe has to cross it") {
    using Bucket = memtable::detail::HashBucket<threads::One, true>;
    constexpr unsigned slot_bits = 3;
    const kvilt::detail::ZeroedPages memory(Bucket::bytes_for(slot_bits));
    const memtable::detail::HashBucketRef<threads::One, true> bucket(::new (memory.data()) Bucket(0), slot_bits);
    laws::detail::RecordArena arena;
    const auto find = [&](Bytes key, std::uint64_t home) { return bucket.find(home << 61, key).slot; };
    const auto add = [&](Bytes key, std::uint64_t home) { bucket.add({arena.record(key), home << 61}, 0); };
    add("neighbor", 6);
    for (const Bytes key : {"first", "second", "third"}) add(key, 7); // these wrap around
    bucket.remove(find("neighbor", 6));
    CHECK(bucket.bucket()->used == 3);

    bucket.remove(find("second", 7));
    CHECK(bucket.bucket()->used == 3);
    add("in between", 0);
    REQUIRE(find("third", 7) != nullptr);

    bucket.remove(find("in between", 0));
    bucket.remove(find("third", 7));
    CHECK(bucket.bucket()->used == 1);
    bucket.remove(find("first", 7));
    CHECK(bucket.bucket()->used == 0);
}

TEST_CASE("a hash memtable tells the newest records of keys from overwritten and erased ones") {
    Epochs<threads::One> epochs;
    memtable::Hash<>::Index index({}, epochs);
    laws::detail::RecordArena arena;
    std::vector<LogRecord*> records;
    for (std::size_t n = 0; n < 32; ++n) {
        records.push_back(arena.record(std::string(n % 24, 'k')));
        index.put(records.back());
    }
    index.erase(records[12]);
    CHECK(index.heads_among(records) == 0xffff'ef00);
}

TEST_CASE("a bucket is not split if that would separate no keys") {
    Epochs<threads::One> epochs;
    memtable::detail::HashIndex<threads::One, false> index(epochs, 0); // as if an attacker knew the seed
    CHECK(bytes_with_agreeing_hashes(index, 6'500) < 6'500 * 60);
}

TEST_CASE("keys chosen to collide are still spread evenly") {
    Epochs<threads::One> epochs;
    laws::detail::RecordArena arena;
    memtable::Hash<>::Index usual({}, epochs);
    for (std::uint64_t n = 0; n < 20'000; ++n) usual.put(arena.record(laws::detail::decimal_key(n)));
    memtable::Hash<>::Index chosen({}, epochs);
    CHECK(bytes_with_agreeing_hashes(chosen, 20'000) < 2 * usual.bytes_used());
    memtable::Cache<>::Index cache({}, epochs);
    CHECK(bytes_with_agreeing_hashes(cache, 20'000) < 2 * usual.bytes_used());
}

TEST_CASE("a cache gives a second chance to entries that were read since the last check") {
    using Cache = memtable::Cache<>;
    Epochs<threads::One> epochs;
    Cache::Index index({}, epochs);
    laws::detail::RecordArena arena;
    LogRecord* const used = arena.record("used");
    LogRecord* const idle = arena.record("idle");
    index.put(used);
    index.put(idle);
    CHECK(index.find("used") == used);
    CHECK(index.second_chance(used));
    CHECK_FALSE(index.second_chance(used)); // it has used its second chance
    CHECK_FALSE(index.second_chance(idle));

    index.find("used");
    LogRecord* const newer = arena.record("used");
    CHECK(index.put(newer) == used);
    CHECK_FALSE(index.second_chance(used)); // it is no longer the newest record
    CHECK(index.second_chance(newer));
}

TEST_CASE("a cache counts up to three uses and promotes entries that were used or recently refused") {
    Epochs<threads::One> epochs;
    memtable::Cache<>::Index index({}, epochs);
    laws::detail::RecordArena arena;
    LogRecord* const record = arena.record("key");
    index.put(record);
    for (int i = 0; i < 5; ++i) index.find("key");
    for (int i = 0; i < 3; ++i) CHECK(index.second_chance(record));
    CHECK_FALSE(index.second_chance(record));

    for (int i = 0; i < 2; ++i) index.find("key");
    CHECK(index.promote(record));
    CHECK_FALSE(index.promote(record)); // the promotion has reset the count
    index.erase(record);
    index.put(record);
    CHECK(index.promote(record));
    CHECK_FALSE(index.promote(record));
}

TEST_CASE("a memtable too small for a log segment is rejected with a suggested fix") {
    const auto refused = memtable::Hash<>::validate({.bytes_max = 1000});
    REQUIRE_FALSE(refused);
    CHECK(refused.error() == Errc::invalid_option);
    CHECK(refused.error().message().find("at least 64_KiB") != std::string::npos);
    CHECK(memtable::Cache<>::validate({.bytes_max = 64_KiB}));
}
