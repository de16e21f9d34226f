// A short random workload that compares a store with a std::map. It uses few operations so that each composition
// compiles quickly. The thorough version is in tests/compositions.
#pragma once

#include <kvilt/kvilt.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include <map>
#include <optional>
#include <random>
#include <string>

namespace quick {

class Model {
public:
    static constexpr unsigned keys = 60;

    // Applies random puts and erases to both the store and the model, and checks a read after each one.
    template <class S>
    void write(S& store, int steps) {
        for (int step = 0; step < steps; ++step) {
            const std::string key = random_key();
            if (random_() % 4 == 0) {
                REQUIRE(store.erase(key).has_value());
                entries_.erase(key);
            } else {
                entries_[key] = std::to_string(step) + std::string(random_() % 300, 'v');
                REQUIRE(store.put(key, entries_[key]).has_value());
            }
            const std::string other = random_key();
            REQUIRE(store.get(other).value() == find(other));
        }
    }

    template <class S>
    void check(S& store) const {
        for (unsigned number = 0; number < keys; ++number) REQUIRE(store.get(key(number)).value() == find(key(number)));
    }

    template <class S>
    void check_scan(S& store) const {
        auto expected = entries_.begin();
        for (const auto& [key, value] : store.scan(kvilt::all())) {
            REQUIRE((expected != entries_.end()));
            REQUIRE(std::string(key) == expected->first);
            REQUIRE(std::string(value) == expected->second);
            ++expected;
        }
        CHECK((expected == entries_.end()));
    }

private:
    static std::string key(unsigned number) { return static_cast<char>('a' + number % 26) + std::to_string(number); }
    std::string random_key() { return key(static_cast<unsigned>(random_() % keys)); }

    std::optional<std::string> find(const std::string& key) const {
        const auto found = entries_.find(key);
        return found == entries_.end() ? std::nullopt : std::optional(found->second);
    }

    std::mt19937 random_{1};
    std::map<std::string, std::string> entries_{};
};

enum class Scans : bool { no, yes };

// Runs the workload on a store without files.
template <class S, Scans scans = Scans::no>
void check_in_memory(const typename S::Options& options = {}) {
    S store{options};
    Model model;
    model.write(store, 1'000);
    model.check(store);
    if constexpr (scans == Scans::yes) model.check_scan(store);
}

// Runs the workload in three sessions, and checks that each one finds what the previous one left.
template <class S, Scans scans = Scans::no>
void check_on_disk(const typename S::Options& options = {}) {
    kvilt::testing::MemoryWorld world;
    Model model;
    for (int session = 0; session < 3; ++session) {
        auto store = S::open("store", options, world.environment()).value();
        model.check(store);
        for (int round = 0; round < 4; ++round) {
            model.write(store, 100);
            world.run_pending();
        }
        if constexpr (scans == Scans::yes) model.check_scan(store);
        REQUIRE(store.close().has_value());
    }
}

} // namespace quick
