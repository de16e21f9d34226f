// Makes identical map calls on a DefaultStore, both directly and through a Database. compare.py limits the difference
// in instruction counts.
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>

#include "phases.hpp"
#include <cstdint>
#include <cstdlib>
#include <string>

namespace {

struct Account {
    std::string owner;
    std::int64_t cents = 0;
};

template <class S>
void count_map(const std::string& name, S store) {
    auto accounts = Map<std::uint64_t, Account>::open(store, "accounts").value();
    const Account account{"ann", 1};
    phase(name + " map put", [&] {
        for (std::uint64_t n = 0; n < key_count; ++n) accounts.put(mix(n), account).value();
    });
    std::int64_t cents = 0;
    phase(name + " map get", [&] {
        for (std::uint64_t n = 0; n < key_count; ++n) cents += accounts.get(mix(n)).value()->cents;
    });
    phase(name + " map scan", [&] {
        for (const auto& [number, found] : accounts.scan()) cents += found.cents;
    });
    if (cents != 2 * key_count) std::abort();
}

// A count must not cost more for large rows.
void count_large_rows(Database db) {
    constexpr std::uint64_t rows = 200;
    auto files = Map<std::string, std::string>::open(db, "files").value();
    for (std::uint64_t n = 0; n < rows; ++n) files.put(std::to_string(n), std::string(20'000, 'x')).value();
    phase("count of 20 KB rows", [&] {
        for (std::uint64_t counted = 0; counted < key_count; counted += rows)
            if (files.count().value() != rows) std::abort();
    });
}

} // namespace

void count_database(const std::string& directory) {
    count_map("direct", DefaultStore::open(directory + "/direct").value());
    count_map("database", Database::open(directory + "/database").value());
    count_large_rows(Database::open(directory + "/large").value());
}
