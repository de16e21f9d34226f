// Tests the lists that must follow a declaration: the fields of Stats, and the names of enumerators.
#include <kvilt/core/consistency_level.hpp>
#include <kvilt/core/stats.hpp>
#include <kvilt/detail/compose/option_text.hpp>
#include <kvilt/env/message.hpp>
#include <kvilt/monitoring/event.hpp>

#include <doctest/doctest.h>

#include <ostream>
#include <string>
#include <utility>
#include <vector>

using namespace kvilt;

TEST_CASE("Stats::for_each() visits every numeric field under its own name") {
    const Stats stats;
    std::vector<std::pair<std::string_view, const void*>> declared, visited;
    compose::detail::for_each_field(stats, [&]<class T>(std::string_view name, const T& field) {
        if (std::is_arithmetic_v<T> && !std::is_same_v<T, bool>) declared.emplace_back(name, &field);
    });
    Stats::for_each(stats, [&](std::string_view name, const auto& field) { visited.emplace_back(name, &field); });
    CHECK(!declared.empty());
    CHECK(visited == declared);
}

TEST_CASE("the statistics of shards are merged field by field") {
    Stats sum{.writable = false};
    Stats other{.last_error = "first"};
    std::uint64_t next = 0;
    Stats::for_each(other, [&](std::string_view, std::uint64_t& value) { value = ++next; });
    sum.add(other);
    other.last_error = "second";
    sum.add(other);
    const std::string text = sum.to_string();
    CHECK(text.starts_with("memtable_keys 2\nmemtable_bytes 4\n"));
    CHECK(text.ends_with("\nrecovery_bytes_cut 46\nshards 49\nwritable no\nlast_error first\n"));
}

TEST_CASE("enumerators are named and counted from their declaration") {
    static_assert(name_of(ConsistencyLevel::standard) == "standard");
    CHECK(name_of(ConsistencyLevel::linearizable) == "linearizable");
    CHECK(name_of(ext::MessageKind::adopt_members) == "adopt_members");
    CHECK(name_of(StoreCall{10}) == "");
    CHECK(name_of(StoreCall{200}) == "");
    CHECK(detail::store_calls == 10);
}
