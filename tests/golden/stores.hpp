// Defines the golden stores: the writes that create each store, and the contents it must have.
#pragma once

#include <kvilt/codec/key_codec.hpp>
#include <kvilt/codec/value_codec.hpp>
#include <kvilt/log/written.hpp>
#include <kvilt/map.hpp>
#include <kvilt/memtable/hash.hpp>
#include <kvilt/partition/hash_mod.hpp>
#include <kvilt/store.hpp>
#include <kvilt/table.hpp>
#include <kvilt/table/filter_bloom.hpp>
#include <kvilt/table/lsm.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <boost/hana/define_struct.hpp>

#include "files.hpp"
#include <map>
#include <string>
#include <tuple>
#include <vector>

namespace golden {

using namespace kvilt;
using namespace kvilt::testing;

// log::Written, whose bytes are the same in every run: in a mapped segment the links of records are addresses.
using Tree = Store<memtable::Art<>, log::Written, table::Lsm<>>;
using TreeWithBloom = Store<memtable::Art<>, log::Written, table::Lsm<filter::Bloom<10>>>;
using Bitcask = Store<memtable::Hash<>, log::Written>;
using Shards = Store<memtable::Art<>, log::Written, table::None, partition::HashMod>;

inline constexpr std::size_t shards = 2;

// Two files of tables, with a Bloom filter and a locator, the younger one with several versions of a key and with
// tombstones; records, a batch and tombstones in a log that was not closed.
inline Pairs write_tree(MemoryWorld& world) {
    Pairs pairs;
    {
        auto store = TreeWithBloom::open("tree", {.log = small_segments}, world.environment()).value();
        Both both(store, pairs);
        for (int i = 0; i < 120; ++i) both.put(numbered("key", i), numbered("first ", i));
        both.put("", "the empty key");
        both.put(std::string("\0\xff\n", 3), "");
        store.flush().value();
        store.close().value();
    }
    auto store = Tree::open("tree", {.log = small_segments}, world.environment()).value();
    Both both(store, pairs);
    for (int i = 0; i < 60; i += 2) both.put(numbered("key", i), numbered("seen by a snapshot ", i));
    {
        const auto snapshot = store.snapshot();
        for (int i = 0; i < 60; i += 4) both.put(numbered("key", i), std::string(100, 'n'));
        for (int i = 1; i < 20; i += 4) both.erase(numbered("key", i));
        store.flush().value();
    }
    both.put("key100", "in the log");
    both.erase("key101");
    Batch batch;
    batch.put("batch/1", "one");
    batch.put("batch/2", std::string(500, 'b'));
    batch.erase("key102");
    store.apply(batch).value();
    pairs["batch/1"] = "one";
    pairs["batch/2"] = std::string(500, 'b');
    pairs.erase("key102");
    for (int i = 0; i < 30; ++i) both.put(numbered("late", i), std::string(150, 'l'));
    both.put("key100", "in the log again");
    store.sync().value();
    both.put("last", "not synced");
    return pairs;
}

// Overwritten, cleaned once, so that there are copies, and closed.
inline Pairs write_bitcask(MemoryWorld& world) {
    Pairs pairs;
    auto store = Bitcask::open("bitcask", {.log = small_segments}, world.environment()).value();
    Both both(store, pairs);
    for (int i = 0; i < 40; ++i) both.put(numbered("key", i), std::string(40, 'o'));
    for (int i = 0; i < 40; i += 2) both.put(numbered("key", i), numbered("new ", i));
    for (int i = 0; i < 40; i += 5) both.erase(numbered("key", i));
    store.compact().value();
    both.put("after", "the cleaning");
    both.erase("key001");
    store.close().value();
    return pairs;
}

// Batches over both shards, and single writes between them.
inline Pairs write_shards(MemoryWorld& world) {
    Pairs pairs;
    auto store =
        Shards::open("shards", {.log = small_segments, .partition = {.shards = shards}}, world.environment()).value();
    Both both(store, pairs);
    for (int i = 0; i < 10; ++i) both.put(numbered("single", i), numbered("value ", i));
    Batch batch;
    for (int i = 0; i < 6; ++i) {
        batch.put(numbered("batched", i), numbered("together ", i));
        pairs[numbered("batched", i)] = numbered("together ", i);
    }
    batch.erase("single003");
    pairs.erase("single003");
    store.apply(batch).value();
    both.put("single001", "behind the batch");
    return pairs;
}

struct Account {
    BOOST_HANA_DEFINE_STRUCT(Account, (std::string, owner), (std::int64_t, cents), (std::vector<std::uint16_t>, marks));
    bool operator==(const Account&) const = default;
};
using AccountKey = std::tuple<std::string, std::int32_t>;

inline std::map<AccountKey, Account> accounts() {
    std::map<AccountKey, Account> all;
    for (int i = -3; i < 3; ++i)
        all[{i % 2 == 0 ? "even" : "odd", i}] = {numbered("owner ", i + 3), i * 1000, {1, 2, std::uint16_t(i + 3)}};
    return all;
}

// Typed keys and values; half of them in a table. As bytes, the pairs are those that the codecs make.
inline Pairs write_typed(MemoryWorld& world) {
    Pairs pairs;
    auto store = Tree::open("typed", {.log = small_segments}, world.environment()).value();
    int count = 0;
    for (const auto& [key, account] : accounts()) {
        const std::string key_bytes = kvilt::key<AccountKey>(key);
        store.put(key_bytes, account).value();
        const detail::ValueBytes<Account> value_bytes(account);
        pairs[key_bytes] = std::string(Bytes(value_bytes));
        if (++count == 3) store.flush().value();
    }
    store.close().value();
    return pairs;
}

// Two generations of a struct. The second one contains itself.
struct Person {
    std::string name;
    std::int32_t cents = 0;
};
struct Parent {
    std::string name;
    std::vector<Parent> children;
    std::int64_t cents = 0;
};

// Maps, of which one was renamed and one has rows of two generations, and a key of the store itself; half of them in a
// table. The pairs are all that is stored, with the catalogue of maps.
inline Pairs write_maps(MemoryWorld& world) {
    auto store = Tree::open("maps", {.log = small_segments}, world.environment()).value();
    auto by_key = Map<AccountKey, Account>::open(store, "accounts").value();
    auto names = Map<std::string, std::string>::open(store, "names").value();
    for (const auto& [key, account] : accounts()) by_key.put(key, account).value();
    rename_map(store, "names", "owners").value();
    Map<int, Person>::open(store, "people").value().put(1, {"ann", 100}).value();
    Map<int, Parent>::open(store, "people").value().put(2, {"bob", {{"carl", {}, 1}, {"dora", {}, 2}}, 200}).value();
    store.flush().value();
    for (const char* name : {"ann", "bob"}) names.put(name, numbered(name, 1)).value();
    store.put("key", "value").value();
    Pairs pairs;
    {
        auto rows = detail::BackendAccess::backend(store).cursor(all(), {}, KeySpace::all);
        while (rows.next()) pairs.emplace(rows.key(), rows.value());
    }
    store.close().value();
    return pairs;
}

struct Reading {
    std::string sensor{};
    std::int64_t second = 0;
    std::int32_t celsius = 0;
    bool operator==(const Reading&) const = default;
};
using Readings = Table<Reading, PrimaryKey<&Reading::sensor, &Reading::second>, kvilt::Index<&Reading::celsius>,
                       UniqueIndex<&Reading::sensor, &Reading::celsius>>;

inline std::vector<Reading> readings() {
    std::vector<Reading> all;
    for (const char* sensor : {"attic", "cellar", "garden"})
        for (int n = -1; n < 3; ++n) all.push_back({sensor, n * 60, 20 - n});
    return all;
}

// A table with indexes over both shards. The pairs are all that is stored, with the catalogue.
inline Pairs write_tables(MemoryWorld& world) {
    auto store =
        Shards::open("tables", {.log = small_segments, .partition = {.shards = shards}}, world.environment()).value();
    auto table = Readings::open(store, "readings").value();
    for (const Reading& reading : readings()) table.put(reading).value();
    Pairs pairs;
    const auto& node = detail::BackendAccess::backend(store);
    for (std::size_t shard = 0; shard < shards; ++shard)
        for (auto rows = node.shard_cursor(shard, all(), {}); rows.next();) pairs.emplace(rows.key(), rows.value());
    return pairs;
}

// Pairs with deadlines in a table and in the log. The clock moves on, and some expire before the store is closed.
using ExpiringTree = assemble<log::Written, table::Lsm<>, conflict::Expiring>;
inline Pairs write_expiring(MemoryWorld& world) {
    Pairs pairs;
    auto store = ExpiringTree::open("expiring", {.log = small_segments}, world.environment()).value();
    const auto put = [&](const char* what, int first, int last) {
        for (int i = first; i < last; ++i) {
            store.put(numbered(what, i), numbered("hours ", i), {.expires_in = std::chrono::hours(i)}).value();
            if (i > 5) pairs[numbered(what, i)] = numbered("hours ", i);
        }
    };
    put("table", 1, 12);
    store.put("always", "here").value();
    pairs["always"] = "here";
    store.flush().value();
    put("log", 1, 12);
    store.put("table011", "replaced", {.expires_in = std::chrono::hours(3)}).value();
    pairs.erase("table011");
    world.clock().advance(5h);
    store.close().value();
    return pairs;
}

// Two erased ranges. The tombstone of one is in the manifest, because a snapshot needed what it hides; the other one is
// in the log, and has no end.
inline Pairs write_erased(MemoryWorld& world) {
    Pairs pairs;
    auto store = Tree::open("erased", {.log = small_segments}, world.environment()).value();
    Both both(store, pairs);
    // What store.erase_range() does, which would erase so few keys one by one.
    const auto erase = [&](const std::vector<Range>& ranges) {
        Batch batch;
        for (const Range& erased : ranges) {
            const Bytes end = erased.to ? Bytes(*erased.to) : Bytes();
            batch.add({.key = erased.from, .cell = {.kind = RecordKind::range_tombstone, .value = end}});
            std::erase_if(pairs, [&](const auto& pair) { return erased.contains(pair.first); });
        }
        store.apply(batch).value();
    };
    for (int i = 0; i < 60; ++i) both.put(numbered("key", i), numbered("first ", i));
    store.flush().value();
    {
        const auto snapshot = store.snapshot();
        erase({range("key010", "key020")});
        both.put("key015", "put again");
        store.flush().value();
    }
    both.put("key040", "in the log");
    erase({range("key050", "\xffkvilt:m"), from("\xffkvilt:n")}); // all but maps and tables
    both.put("key055", "put again");
    store.close().value();
    return pairs;
}

// An SSTable in format version 2, with full groups, whole entries between them, and versions and tombstones in groups.
inline Pairs write_urls(MemoryWorld& world) {
    Pairs pairs;
    auto store = Tree::open("urls", {.log = small_segments}, world.environment()).value();
    Both both(store, pairs);
    const auto url = [](int number) { return numbered("https://www.example.com/articles/", number); };
    for (int i = 0; i < 200; ++i) both.put(url(i), i % 70 == 2 ? std::string(400, 'l') : numbered("title ", i));
    both.put("short", "key");
    {
        const auto snapshot = store.snapshot();
        for (int i = 5; i < 200; i += 7) both.put(url(i), numbered("new ", i));
        for (int i = 6; i < 200; i += 21) both.erase(url(i));
        store.flush().value();
    }
    store.close().value();
    return pairs;
}

struct Golden {
    const char* name;
    Pairs (*write)(MemoryWorld& world);
};
inline constexpr Golden all_stores[] = {
    {"tree", write_tree},         {"bitcask", write_bitcask}, {"shards", write_shards},
    {"typed", write_typed},       {"maps", write_maps},       {"tables", write_tables},
    {"expiring", write_expiring}, {"erased", write_erased},   {"urls", write_urls}};

} // namespace golden
