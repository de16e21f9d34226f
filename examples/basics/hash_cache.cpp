// An in-memory cache with a fixed memory budget. Like memcached, it evicts cold entries to make room for new ones.
#include <kvilt/memtable/cache.hpp>
#include <kvilt/store.hpp>

#include "../expect.hpp"

using namespace kvilt;

using Cache = Store<memtable::Cache<>>; // no WAL and no SSTables, so their code is not compiled in

int main() {
    Cache cache{{.memtable = {.bytes_max = 4_MiB}}}; // the budget covers both records and index

    cache.put("greeting", "hello").value();
    expect(cache.get("greeting").value() == "hello", "get returns the stored value");
    cache.erase("greeting").value();
    expect(!cache.get("greeting").value(), "a missing key is an empty optional, not an error");

    // Write about thirty times as much data as the cache can hold, while reading one page repeatedly.
    cache.put("page of the day", "<h1>Today</h1>").value();
    int hits = 0;
    for (int n = 0; n < 1'000'000; ++n) {
        cache.put("page " + std::to_string(n), std::string(100, '.')).value();
        if (n % 100 == 0) hits += cache.get("page of the day").value().has_value();
    }
    expect(hits == 10'000, "a hot entry stays in the cache");
    expect(!cache.get("page 0").value(), "a cold entry is evicted");
    expect(cache.get("page 999999").value().has_value(), "the newest entry is cached");
    expect(cache.stats().memory_bytes() <= 4_MiB, "the cache stays within its budget");

    // Use a key as a lock: only one client can acquire it.
    expect(cache.put_if_absent("lock", "ann").value(), "the first client takes the lock");
    expect(!cache.put_if_absent("lock", "bob").value(), "the second client cannot take it");
    expect(cache.compare_and_set("lock", "ann", "bob").value(), "the first client hands it over");
}
