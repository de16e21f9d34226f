// Runs one compiled test on each kind of store that a Database can hold:
//
//     TEST_CASE_ON(every_store, "a put is visible") {
//         Database store = site.open();
//
// CMake puts each test file that includes this header into the executable `every_store`. Such a file must not name a
// Store<...>, so that it compiles no engine. See docs/design/testing.md.
#pragma once

#include <kvilt/database.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include <memory>
#include <string>

namespace databases {

enum Kind : unsigned { disk = 1, shards = 2, mirrored = 4, postgres = 8 };

inline constexpr unsigned unreplicated = disk | shards; // with read-only opens, bulk loads and the change feed
inline constexpr unsigned local = unreplicated | mirrored;
inline constexpr unsigned every_store = local | postgres;

// The place where one test keeps its stores: a temporary directory, or new tables on a server. It must outlive them.
class Site {
public:
    explicit Site(Kind kind);
    ~Site();

    Kind kind() const noexcept { return kind_; }

    // The length of a long loop. A write to three disks or to a server costs at least ten times as much as a local one.
    template <class Number>
    Number scaled(Number steps) const noexcept {
        return (kind_ & unreplicated) != 0 ? steps : steps / 10;
    }

    // Opens or creates the store with this name. Throws on failure. PostgreSQL takes no options.
    kvilt::Database open(const std::string& name = "store");
    kvilt::Database open(const std::string& name, kvilt::DatabaseOptions options);

    // Opens a local store in another world, such as the image of a crash.
    kvilt::Database open_in(kvilt::testing::MemoryWorld& world, const std::string& name = "store",
                            kvilt::DatabaseOptions options = {}) const;

    // Stores that are opened from now on get simulated files, threads and time. PostgreSQL gets only the clock.
    kvilt::testing::MemoryWorld& simulate();

private:
    struct Parts;

    Kind kind_;
    std::unique_ptr<Parts> parts_;
};

// Runs `test` in a subcase for each of `kinds` that this program has. KVILT_STORE selects one kind by name.
void run_on(unsigned kinds, void (*test)(Site&));

} // namespace databases

#define TEST_CASE_ON(kinds, name) KVILT_TEST_CASE_ON(kinds, name, DOCTEST_ANONYMOUS(test_on_site_))
#define KVILT_TEST_CASE_ON(kinds, name, function)                                                                      \
    static void function(::databases::Site&);                                                                          \
    TEST_CASE(name) {                                                                                                  \
        using namespace ::databases;                                                                                   \
        run_on(kinds, function);                                                                                       \
    }                                                                                                                  \
    static void function([[maybe_unused]] ::databases::Site& site)
