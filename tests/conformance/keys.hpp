// Conformance tests for single-key operations.
#pragma once

#include <kvilt/codec/key_codec.hpp>
#include <kvilt/codec/value_codec.hpp>

#include "suite.hpp"
#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>

namespace conformance {

struct Link {
    std::string url;
    std::int64_t hits = 0;
    bool operator==(const Link&) const = default;
};

template <class Suite>
void test_bytes(Suite& suite) {
    suite.test(covers<put>, "a key has the value that was put last, and none after its erase", [](auto& store) {
        CHECK(!store.get("key").value());
        store.put("key", "one").value();
        CHECK(store.get("key").value() == "one");
        overwrite(store, "key", "two");
        CHECK(store.get("key").value() == "two");
        CHECK(!store.get("ke").value());
        CHECK(!store.get("key ").value());
        erase_key(store, "key");
        CHECK(!store.get("key").value());
        store.erase("key").value(); // succeeds
    });
    suite.test(covers<put>, "keys and values may have any bytes", [](auto& store) {
        std::string bytes;
        for (int byte = 0; byte < 256; ++byte) bytes += static_cast<char>(byte);
        Texts keys{bytes, "{", "}", "{}", "{}a", "a{b}c", "a{b}{c}", "}{", "{{}}", "a\nb", "a\r\nb", "a*", "?", "[a]"};
        for (const char byte : bytes)
            if (byte != '{' && byte != '}' && byte != '?') keys.emplace_back(1, byte);
        for (const std::string& key : keys) store.put(key, key + bytes).value();
        const auto values = store.get_many(keys).value();
        for (std::size_t n = 0; n < keys.size(); ++n) REQUIRE(values[n] == keys[n] + bytes);
        for (const std::string& key : keys) erase_key(store, key);
        CHECK(!store.get("}").value());
    });
    suite.test(covers<put>, "an empty value is not absence, and a key may be empty", [](auto& store) {
        store.put("key", "").value();
        CHECK(store.get("key").value() == "");
        store.put("", "value").value();
        CHECK(store.get("").value() == "value");
        erase_key(store, "");
        CHECK(!store.get("").value());
    });
    // C functions such as memcpy() do not accept a null pointer, and libpq takes it for NULL.
    suite.test(covers<put>, "a view with a null pointer is an empty key or value", [](auto& store) {
        const kvilt::Bytes null;
        CHECK(!store.get(null).value());
        store.put(null, null).value();
        CHECK(store.get("").value() == "");
        CHECK(store.get(null).value() == "");
        CHECK(store.contains(null).value());
        CHECK(store.get_many({null, "absent"}).value().front() == "");
        erase_key(store, null);
        CHECK(!store.get("").value());
    });
    suite.test(covers<put>, "a value may have a mebibyte, and a key all that is allowed", [&](auto& store) {
        std::string value(std::size_t{1} << 20, 'a');
        for (std::size_t n = 0; n < value.size(); n += 1'000) value[n] = static_cast<char>(n / 1'000);
        const std::string key(suite.key_bytes_max, 'k');
        store.put(key, value).value();
        CHECK(store.get(key).value() == value);
        overwrite(store, key, "small");
        CHECK(store.get(key).value() == "small");
        CHECK(fails(store.put(key + "k", ""), kvilt::Errc::invalid_argument));
    });
    suite.test_read(covers<get>, "the keys of maps and tables are refused", [](auto& store, auto& f) {
        const std::string key = std::string(kvilt::detail::row_marker) + "a";
        CHECK(fails(store.put(key, ""), kvilt::Errc::invalid_argument));
        CHECK(fails(store.erase(key), kvilt::Errc::invalid_argument));
        const auto& reader = f.reader();
        CHECK(fails(reader.get(key), kvilt::Errc::invalid_argument));
        CHECK(fails(reader.contains(key), kvilt::Errc::invalid_argument));
        CHECK(fails(reader.get_many({"a", key}), kvilt::Errc::invalid_argument));
    });
    suite.test(covers<put, Needs::a_store>, "after close() every call says so", [](auto& store) {
        store.put("key", "value").value();
        auto moved = std::move(store);
        CHECK(moved.get("key").value() == "value");
        CHECK(fails(store.get("key"), kvilt::Errc::closed)); // NOLINT: that is promised
        (void)moved.stats();
        moved.close().value();
        CHECK(fails(moved.put("key", "value"), kvilt::Errc::closed));
        CHECK(fails(moved.get("key"), kvilt::Errc::closed));
        CHECK(fails(moved.contains("key"), kvilt::Errc::closed));
        CHECK(fails(moved.get_many({"key"}), kvilt::Errc::closed));
        CHECK(fails(moved.erase("key"), kvilt::Errc::closed));
        (void)moved.stats();
    });
}

template <class Suite>
void test_reads(Suite& suite) {
    suite.test_read(covers<get>, "a key is contained if it has a value, even an empty one", [](auto& store, auto& f) {
        store.put("empty", "").value();
        store.put("erased", "1").value();
        erase_key(store, "erased");
        const auto& reader = f.reader();
        CHECK(reader.contains("empty").value());
        CHECK(!reader.contains("erased").value());
        CHECK(!reader.contains("absent").value());
    });
    suite.test_read(covers<get>, "many keys are read in the order of the request", [](auto& store, auto& f) {
        for (int n = 0; n < 300; n += 3) store.put("key " + std::to_string(n), std::to_string(n)).value();
        Texts keys;
        for (int n = 299; n >= 0; --n) keys.push_back("key " + std::to_string(n));
        keys.push_back(keys.back());
        const auto values = f.reader().get_many(keys).value();
        REQUIRE(values.size() == keys.size());
        for (std::size_t n = 0; n < keys.size(); ++n) {
            const std::string number = keys[n].substr(4);
            REQUIRE(values[n] == (std::stoi(number) % 3 == 0 ? std::optional(number) : std::nullopt));
        }
        CHECK(f.reader().get_many(Texts()).value().empty());
    });
    suite.test_read(covers<get>, "a value is viewed without a copy", [](auto& store, auto& f) {
        store.put("a", "1").value();
        store.put("c", "3").value();
        const auto& reader = f.reader();
        std::string seen;
        CHECK(reader.view("a", [&](kvilt::Bytes value) { seen = value; }).value());
        CHECK(seen == "1");
        CHECK(!reader.view("b", [&](kvilt::Bytes) { seen = "wrong"; }).value());
        const auto look = [&](std::size_t n, kvilt::Bytes value) { seen += std::to_string(n) + std::string(value); };
        reader.view_many({"c", "b", "a"}, look).value();
        CHECK(seen == "10321");
    });
    suite.test_read(covers<get>, "viewed bytes stay valid while their key is overwritten", [](auto& store, auto& f) {
        const std::string before(100, 'a');
        store.put("key", before).value();
        const auto replace = [&](kvilt::Bytes value) {
            for (const char byte : {'b', 'c'}) overwrite(store, "key", std::string(100, byte));
            CHECK(value == before);
        };
        CHECK(f.reader().view("key", replace).value());
    });
    suite.test_read(covers<get, kvilt::ext::Trait::consistency_levels>, "reads take a level", [](auto& store, auto& f) {
        store.put("key", "value").value();
        const auto& reader = f.reader();
        constexpr kvilt::ReadOptions standard{.level = kvilt::ConsistencyLevel::standard};
        CHECK(reader.get("key", standard).value() == "value");
        CHECK(!reader.contains("absent", kvilt::level::one).value());
        if constexpr (!provides<decltype(reader), Capability::linearizable>)
            CHECK(fails(reader.get_many({"key"}, {.level = kvilt::ConsistencyLevel::linearizable}),
                        kvilt::Errc::invalid_argument));
    });
    suite.test(covers<get, Capability::siblings>, "a key with concurrent values is contained", [](auto& store) {
        store.put("key", "one").value();
        store.put("key", "two").value();
        CHECK(store.contains("key").value());
        CHECK(fails(store.get("key"), kvilt::Errc::siblings));
    });
    suite.test(covers<put, Needs::threads>, "a thread sees what another one wrote before", [](auto& store) {
        store.put("turn", std::int64_t{0}).value();
        at_once(2, [&](std::size_t thread) {
            for (std::int64_t turn = static_cast<std::int64_t>(thread); turn < 40; turn += 2) {
                while (store.template get<std::int64_t>("turn").value() != turn) {
                }
                overwrite(store, "turn", turn + 1);
            }
        });
        CHECK(store.template get<std::int64_t>("turn").value() == 40);
    });
}

template <class Suite>
void test_types(Suite& suite) {
    suite.test_read(covers<get>, "values have types", [](auto& store, auto& f) {
        store.put("number", -7).value();
        store.put("fraction", 0.5).value();
        store.put("link", Link{"example.org", 3}).value();
        store.put("list", std::vector<int>{1, 2, 3}).value();
        const auto& reader = f.reader();
        CHECK(reader.template get<int>("number").value() == -7);
        CHECK(reader.template get<double>("fraction").value() == 0.5);
        CHECK(reader.template get<Link>("link").value() == Link{"example.org", 3});
        CHECK(reader.template get<std::vector<int>>("list").value() == std::vector<int>{1, 2, 3});
        CHECK(!reader.template get<Link>("none").value());
        CHECK(fails(reader.template get<Link>("number"), kvilt::Errc::incompatible));
        CHECK(fails(reader.template get_many<int>({"number", "link"}), kvilt::Errc::incompatible));
    });
    suite.test_read(covers<scan>, "encoded numbers are scanned in their order", [](auto& store, auto& f) {
        for (const int n : {5, -1, 300, -300, 0}) store.put(kvilt::key<int>(n), n).value();
        std::vector<int> numbers;
        for (const auto& [key, value] : f.reader().template scan<int, int>(kvilt::all())) {
            CHECK(key == value);
            numbers.push_back(key);
        }
        CHECK(numbers == std::vector<int>{-300, -1, 0, 5, 300});
    });
}

template <class Suite>
void test_comparisons(Suite& suite) {
    suite.test(covers<compare_and_set>, "an absent key is put once", [](auto& store) {
        CHECK(store.put_if_absent("key", "one").value());
        CHECK(!store.put_if_absent("key", "two").value());
        CHECK(store.get("key").value() == "one");
        store.put("key", "").value();
        CHECK(!store.put_if_absent("key", "two").value()); // an empty value is one
        store.erase("key").value();
        CHECK(store.put_if_absent("key", "two").value());
        CHECK(store.get("key").value() == "two");
    });
    suite.test(covers<compare_and_set>, "a value is replaced if it is the expected one", [](auto& store) {
        CHECK(!store.compare_and_set("key", "one", "two").value());
        CHECK(!store.compare_and_set("key", "", "two").value());
        CHECK(!store.get("key").value());
        store.put("key", "one").value();
        CHECK(!store.compare_and_set("key", "on", "two").value());
        CHECK(!store.compare_and_set("key", "onee", "two").value());
        CHECK(store.compare_and_set("key", "one", "").value());
        CHECK(store.get("key").value() == "");
        CHECK(store.compare_and_set("key", kvilt::Bytes(), kvilt::Bytes()).value()); // null pointers
        CHECK(store.compare_and_set("key", "", "three").value());
        CHECK(store.get("key").value() == "three");
        store.put("number", 7).value();
        CHECK(store.compare_and_set("number", 7, 8).value());
        CHECK(store.template get<int>("number").value() == 8);
    });
    suite.test(covers<compare_and_set>, "a value of another type is an error, not a mismatch", [](auto& store) {
        store.put("stock", 120).value();
        CHECK(!store.compare_and_set("stock", 7, 6).value());
        CHECK(!store.compare_and_set("absent", 120L, 119L).value());
        CHECK(fails(store.compare_and_set("stock", 120L, 119L), kvilt::Errc::incompatible));
        CHECK(store.template get<int>("stock").value() == 120);
    });
    suite.test(covers<compare_and_set, Needs::threads>, "threads that count together lose no step", [](auto& store) {
        constexpr int steps = 25;
        store.put("count", 0).value();
        at_once(8, [&](std::size_t) {
            for (int done = 0; done < steps;) {
                const int seen = store.template get<int>("count").value().value();
                done += store.compare_and_set("count", seen, seen + 1).value();
            }
        });
        CHECK(store.template get<int>("count").value() == 8 * steps);
    });
    suite.test(covers<compare_and_set, Needs::threads>, "of threads that put an absent key one succeeds",
               [](auto& store) {
                   std::array<std::atomic<int>, 20> winners{};
                   at_once(8, [&](std::size_t thread) {
                       for (std::size_t n = 0; n < winners.size(); ++n)
                           if (store.put_if_absent(std::to_string(n), static_cast<int>(thread)).value()) ++winners[n];
                   });
                   for (const auto& count : winners) CHECK(count == 1);
               });
}

template <class Suite>
void test_expiry(Suite& suite) {
    using namespace std::chrono_literals;
    const auto gone = [&suite](auto& store, const char* key) {
        const auto end = std::chrono::steady_clock::now() + 60s;
        while (store.get(key).value() && std::chrono::steady_clock::now() < end) suite.wait();
        return !store.get(key).value();
    };
    suite.test_read(covers<ttl>, "a value has the TTL of its last put", [](auto& store, auto& f) {
        store.put("long", "1", {.expires_in = 1h}).value();
        store.put("stays", "2", {.expires_in = 1h}).value();
        overwrite(store, "stays", "3");
        store.put("over", "4").value();
        overwrite(store, "over", "5", 0ms);
        const auto& reader = f.reader();
        const auto left = reader.ttl("long").value();
        CHECK((left && *left > 30min && *left <= 1h));
        CHECK(reader.ttl("stays").value() == kvilt::forever);
        CHECK(!reader.ttl("over").value());
        CHECK(!reader.contains("over").value());
    });
    suite.test(covers<ttl, Needs::a_store>, "a value is absent when its time is over", [gone](auto& store) {
        store.put("long", "1", {.expires_in = 1h}).value();
        store.put("short", "2", {.expires_in = 50ms}).value();
        store.put("stays", "3", {.expires_in = 50ms}).value();
        overwrite(store, "stays", "4");
        CHECK(store.get("long").value() == "1");
        CHECK(gone(store, "short"));
        CHECK(!store.ttl("short").value());
        CHECK(store.get("stays").value() == "4");
        store.put("short", "7").value();
        CHECK(store.get("short").value() == "7");
    });
    suite.test(covers<compare_and_set, ttl, Needs::a_store>, "an expired value is absent", [gone](auto& store) {
        CHECK(store.put_if_absent("lock", "ann", {.expires_in = 50ms}).value());
        CHECK(gone(store, "lock"));
        CHECK(!store.compare_and_set("lock", "ann", "bob").value());
        CHECK(store.put_if_absent("lock", "bob", {.expires_in = 1h}).value());
        CHECK(!store.put_if_absent("lock", "ann").value());
        CHECK(store.compare_and_set("lock", "bob", "carl").value()); // keeps the time that it has
        CHECK(store.ttl("lock").value().value() <= 1h);
        CHECK(store.compare_and_set("lock", "carl", "dora", {.expires_in = 10ms}).value());
        CHECK(gone(store, "lock"));
    });
}

} // namespace conformance
