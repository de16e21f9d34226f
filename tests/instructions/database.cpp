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

} // namespace

void count_database(const std::string& directory) {
    count_map("direct", DefaultStore::open(directory + "/direct").value());
    count_map("database", Database::open(directory + "/database").value());
}
