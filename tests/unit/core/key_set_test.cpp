#include <kvilt/detail/core/containers/key_set.hpp>

#include <doctest/doctest.h>

#include "../../from_environment.hpp"
#include <random>
#include <set>

TEST_CASE("a key set matches std::set and keeps the order of insertion") {
    std::mt19937_64 random(test_seed());
    kvilt::detail::KeySet keys;
    std::set<std::string> model;
    std::vector<std::string> order;
    for (std::uint64_t n = 1; n < 5'000; ++n) {
        const std::uint64_t number = random() % n;
        const std::string key = number == 0 ? "" : std::to_string(number);
        REQUIRE(keys.contains(key) == model.contains(key));
        const bool is_new = model.insert(key).second;
        REQUIRE(keys.insert(key) == is_new);
        if (is_new) order.push_back(key);
    }
    std::vector<std::string> listed;
    for (const kvilt::Bytes key : keys) listed.emplace_back(key);
    CHECK(listed == order);
}
