// Conformance tests for scans and for atomic multi-key reads and writes.
#pragma once

#include <kvilt/core/range.hpp>
#include <kvilt/testing/laws/cursor.hpp>

#include "suite.hpp"
#include <atomic>
#include <map>

namespace conformance {

// "key 0007".
inline std::string numbered(int n) {
    std::string digits = std::to_string(n);
    return "key " + std::string(4 - digits.size(), '0') + digits;
}

// Puts "key 0000" and so on; on servers by eight threads, whose round trips overlap.
template <class Store>
void fill(Store& store, int count, const std::function<std::string(int)>& value_of) {
    constexpr int threads = provides<Store, kvilt::ext::Trait::remote> ? 8 : 1;
    const auto put_share = [&](std::size_t thread) {
        for (int n = static_cast<int>(thread); n < count; n += threads) store.put(numbered(n), value_of(n)).value();
    };
    threads == 1 ? put_share(0) : at_once(threads, put_share);
}

template <class Suite>
void test_scans(Suite& suite) {
    suite.test_read(covers<scan>, "a scan returns the keys of a range in their order", [](auto& store, auto& f) {
        for (const char* key : {"b", "a", "ab", "aa", "c", "\xff", "a\xff", "\xff\xff"}) store.put(key, key).value();
        const Texts all{"a", "aa", "ab", "a\xff", "b", "c", "\xff", "\xff\xff"};
        CHECK(keys_of(f.reader().scan(kvilt::all())) == all);
        CHECK(keys_of(f.reader().scan(kvilt::all()).reverse()) == Texts(all.rbegin(), all.rend()));
        CHECK(keys_of(f.reader().scan(kvilt::prefix("a"))) == Texts{"a", "aa", "ab", "a\xff"});
        CHECK(keys_of(f.reader().scan(kvilt::prefix("\xff"))) == Texts{"\xff", "\xff\xff"});
        CHECK(keys_of(f.reader().scan(kvilt::from("b"))) == Texts{"b", "c", "\xff", "\xff\xff"});
        CHECK(keys_of(f.reader().scan(kvilt::range("aa", "b"))) == Texts{"aa", "ab", "a\xff"});
        CHECK(keys_of(f.reader().scan(kvilt::range("aa", "b")).reverse()) == Texts{"a\xff", "ab", "aa"});
        CHECK(keys_of(f.reader().scan(kvilt::between("aa", "b"))) == Texts{"aa", "ab", "a\xff", "b"});
        CHECK(keys_of(f.reader().scan(kvilt::range("b", "b"))).empty());
        CHECK(keys_of(f.reader().scan(kvilt::range("c", "b"))).empty());
        CHECK(keys_of(f.reader().scan(kvilt::prefix("d"))).empty());
        CHECK(keys_of(f.reader().scan(kvilt::prefix("d")).reverse()).empty());
    });
    suite.test_read(covers<scan>, "a scan is as long as it must be", [](auto& store, auto& f) {
        const auto value_of = [](int n) { return std::string(static_cast<std::size_t>(n % 100), 'v'); };
        std::map<std::string, std::string> expected;
        for (int n = 0; n < 2'500; ++n) expected[numbered(n)] = value_of(n);
        fill(store, 2'500, value_of);
        auto next = expected.begin();
        for (const auto& [key, value] : f.reader().scan(kvilt::all())) {
            REQUIRE(next != expected.end());
            REQUIRE((key == next->first && value == next->second));
            ++next;
        }
        CHECK(next == expected.end());
        for (const auto& [key, value] : f.reader().scan(kvilt::all()).reverse()) {
            REQUIRE(next != expected.begin());
            --next;
            REQUIRE((key == next->first && value == next->second));
        }
        CHECK(next == expected.begin());
    });
    suite.test_read(covers<scan>, "a visitor can end a scan", [](auto& store, auto& f) {
        for (int n = 0; n < 10; ++n) store.put(numbered(n), n).value();
        int seen = 0;
        const auto look = [&](kvilt::Bytes, int n) {
            seen += n;
            return n == 3 ? kvilt::Visit::stop : kvilt::Visit::more;
        };
        f.reader().template scan<kvilt::Bytes, int>(kvilt::from(numbered(1)), look).value();
        CHECK(seen == 6);
    });
    suite.test_read(covers<scan>, "the cursor of a scan obeys the cursor laws", [](auto& store, auto& f) {
        const auto open = [&](const kvilt::Range& range) { return f.reader().scan(range).release(); };
        const auto write = [&](kvilt::Bytes key, std::optional<kvilt::Bytes> value) {
            value ? overwrite(store, key, *value) : erase_key(store, key);
        };
        CHECK(kvilt::testing::laws::check_cursor(open, write, {.cursors = 8, .snapshot = Suite::has(snapshot)}) == "");
    });
}

template <class Suite>
void test_cursors(Suite& suite) {
    suite.test_read(covers<scan>, "a cursor seeks and steps in both directions", [](auto& store, auto& f) {
        const std::string greatest(20, '\xff');
        for (const std::string& key : Texts{"a", "c", "e", "g", greatest}) store.put(key, key).value();
        auto cursor = f.reader().cursor();
        const auto at = [&](const kvilt::Result<bool>& moved) {
            CHECK(moved.value() == cursor.valid());
            if (cursor.valid()) CHECK(cursor.value() == cursor.key());
            return cursor.valid() ? std::string(cursor.key()) : "nothing";
        };
        CHECK(at(cursor.seek("b")) == "c");
        CHECK(at(cursor.next()) == "e");
        CHECK(at(cursor.prev()) == "c");
        CHECK(at(cursor.last()) == greatest);
        CHECK(at(cursor.seek_for_prev("e")) == "e");
        CHECK(at(cursor.seek_for_prev("d")) == "c");
        CHECK(at(cursor.seek(cursor.key())) == "c");
        CHECK(at(cursor.seek(kvilt::Bytes())) == "a"); // a null pointer
        CHECK(at(cursor.seek_for_prev(kvilt::Bytes())) == "nothing");
        CHECK(at(cursor.first()) == "a");
        // A step back after running off the start: https://github.com/etcd-io/bbolt/issues/733
        CHECK(at(cursor.prev()) == "nothing");
        CHECK(at(cursor.next()) == "a");
        // last() after running past the upper bound: https://github.com/surrealdb/surrealkv/issues/395
        cursor = f.reader().cursor(kvilt::range("b", "d"));
        CHECK(at(cursor.first()) == "c");
        CHECK(at(cursor.next()) == "nothing");
        CHECK(at(cursor.last()) == "c");
        cursor = f.reader().cursor(kvilt::prefix("b"));
        CHECK(at(cursor.last()) == "nothing");
        CHECK(at(cursor.first()) == "nothing");
    });
    suite.test(covers<scan, Needs::a_store, kvilt::ext::Trait::embedded>, "a range is measured and compacted",
               [](auto& store) {
                   const auto& backend = kvilt::detail::BackendAccess::backend(store);
                   if (kvilt::detail::actual_capabilities(backend).has(kvilt::ext::Trait::remote)) {
                       CHECK(fails(store.approximate_size(), kvilt::Errc::invalid_argument));
                       return;
                   }
                   fill(store, 100, [](int) { return std::string(100, 'v'); });
                   const kvilt::Range some = kvilt::range(numbered(20), numbered(40));
                   CHECK(store.approximate_size(some).value() >= 20 * 100);
                   CHECK(store.approximate_size(some).value() < store.approximate_size().value() / 2);
                   CHECK(store.approximate_size(kvilt::prefix("other")).value() == 0);
                   erase_key(store, numbered(30));
                   store.compact(some).value();
                   CHECK(keys_of(store.scan(kvilt::all())).size() == 99);
                   // A key with a null pointer now reaches the SSTables.
                   CHECK(!store.get(kvilt::Bytes()).value());
                   CHECK(!store.get_many({kvilt::Bytes()}).value().front());
                   CHECK(store.cursor().seek(kvilt::Bytes()).value());
               });
}

template <class Suite>
void test_ranges(Suite& suite) {
    test_cursors(suite);
    suite.test(covers<erase_range, scan>, "a range is erased at once", [](auto& store) {
        fill(store, 200, [](int) { return "value"; });
        store.erase_range(kvilt::range(numbered(50), numbered(150))).value();
        CHECK(keys_of(store.scan(kvilt::all())).size() == 100);
        CHECK(store.get(numbered(49)).value());
        CHECK(!store.get(numbered(50)).value());
        CHECK(!store.get(numbered(149)).value());
        CHECK(store.get(numbered(150)).value());
    });
    suite.test(covers<scan, snapshot>, "a scan ignores later writes", [](auto& store) {
        fill(store, 1'500, [](int) { return "old"; });
        std::size_t count = 0;
        for (const auto& [key, value] : store.scan(kvilt::all())) {
            CHECK(value == "old");
            if (++count > 1) continue;
            store.put(numbered(1'400), "new").value();
            store.erase(numbered(1'401)).value();
            store.put(numbered(1'500), "new").value();
        }
        CHECK(count == 1'500);
    });
}

template <class Suite>
void test_moments(Suite& suite) {
    suite.test(covers<apply>, "a batch writes all that it has, and of a key the last", [](auto& store) {
        store.put("a", "old").value();
        store.put("b", "old").value();
        kvilt::Batch batch;
        batch.put("a", "1");
        batch.erase("b");
        batch.put("c", "2");
        batch.put("a", "3");
        batch.erase("c");
        batch.erase("d");
        batch.put("d", 4);
        store.apply(batch).value();
        CHECK(store.get("a").value() == "3");
        CHECK(!store.get("b").value());
        CHECK(!store.get("c").value());
        CHECK(store.template get<int>("d").value() == 4);
        store.apply(kvilt::Batch()).value();
    });
    suite.test_read(covers<snapshot>, "a snapshot stays as it is", [](auto& store, auto& f) {
        store.put("a", "1").value();
        store.put("b", "2").value();
        const auto before = f.reader().snapshot();
        store.put("a", "3").value();
        store.erase("b").value();
        store.put("c", "4").value();
        const auto after = f.reader().snapshot();
        CHECK(before.get("a").value() == "1");
        CHECK(before.get("b").value() == "2");
        CHECK(!before.get("c").value());
        CHECK(after.get("a").value() == "3");
        CHECK(!after.get("b").value());
        CHECK(before.snapshot().get("a").value() == "1"); // not the current state
        if constexpr (Suite::has(scan)) {
            CHECK(keys_of(before.scan(kvilt::all())) == Texts{"a", "b"});
            CHECK(keys_of(after.scan(kvilt::all()).reverse()) == Texts{"c", "a"});
        }
    });
    suite.test(covers<sync>, "a sync succeeds, and changes no value", [](auto& store) {
        store.put("key", "value").value();
        store.sync().value();
        CHECK(store.get("key").value() == "value");
    });
    suite.test(covers<apply, snapshot, Needs::threads>, "nobody sees half a batch", [](auto& store) {
        std::atomic<bool> done = false;
        store.put("left", 0).value();
        store.put("right", 0).value();
        at_once(3, [&](std::size_t thread) {
            for (int n = 1; thread == 0 && n <= 100; ++n) {
                kvilt::Batch batch;
                batch.put("left", n);
                batch.put("right", n);
                const auto result = store.apply(batch);
                done = n == 100 || !result;
                result.value();
            }
            while (thread != 0 && !done) {
                const auto moment = store.snapshot();
                const int right = moment.template get<int>("right").value().value();
                CHECK(moment.template get<int>("left").value() == right);
            }
        });
    });
}

} // namespace conformance
