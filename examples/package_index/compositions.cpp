// Step 4 of the demo: runs the same code on three kinds of store, which differ only in a type alias.
#include <kvilt/kvilt.hpp>

#include "../expect.hpp"
#include "package.hpp"
#include <iomanip>
#include <iostream>
#include <thread>

namespace {

using namespace kvilt;

using InMemory = Store<memtable::Hash<>>;
using Bitcask = Store<memtable::Hash<>, log::Written>;
using Shards = Store<memtable::Art<threads::Many>, log::Written, table::Lsm<>, partition::HashMod>;

// Writes all packages to a map, reads them back in a different order, and prints the throughput and the disk usage.
// Returns the number of packages that were read back correctly.
template <class Store>
std::size_t measure(const char* name, Store store, const std::vector<Entry>& entries, std::size_t writers = 1) {
    auto packages = Map<std::string, Package>::open(store, "packages").value();
    const Stopwatch writing;
    {
        std::vector<std::jthread> threads;
        for (std::size_t writer = 0; writer < writers; ++writer)
            threads.emplace_back([&, writer] {
                for (std::size_t n = writer; n < entries.size(); n += writers)
                    packages.put(entries[n].package.name, entries[n].package).value();
            });
    }
    const double write_seconds = writing.seconds();

    const Stopwatch reading;
    std::size_t equal = 0;
    for (std::size_t n = 0; n < entries.size(); ++n) {
        const Package& package = entries[n * 7'919 % entries.size()].package;
        equal += packages.get(package.name).value() == package;
    }
    const auto per_second = [&](double seconds) {
        return static_cast<std::uint64_t>(static_cast<double>(entries.size()) / seconds);
    };
    std::cout << "       " << std::left << std::setw(34) << name << std::right << std::setw(12)
              << per_second(write_seconds) << std::setw(12) << per_second(reading.seconds()) << std::setw(9)
              << store.stats().disk_bytes() / 1'000'000 << " MB\n";
    return equal;
}

} // namespace

void compare_compositions(const Dump& dump) {
    std::cout << "\n4. Change one type alias to get a different store\n"
              << "       " << std::setw(46) << "puts/s" << std::setw(12) << "gets/s" << std::setw(12) << "on disk\n";
    std::size_t equal = measure("in-memory hash table", InMemory(), dump.entries);
    equal += measure("hash table and log (Bitcask)", Bitcask::open("stores/bitcask").value(), dump.entries);
    Shards shards = Shards::open("stores/shards", {.partition = {.shards = 4}}).value();
    equal += measure("four LSM trees, four threads", std::move(shards), dump.entries, 4);
    expect(equal == 3 * dump.entries.size(), "every store returns every package unchanged");
}
