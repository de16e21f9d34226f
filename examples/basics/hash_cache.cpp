// A cache in memory with a fixed budget, which evicts the entries that are used least: memcached as a type.
#include <kvilt/memtable/cache.hpp>
#include <kvilt/store.hpp>

#include "../expect.hpp"

using namespace kvilt;

using Cache = Store<memtable::Cache<>>; // no log and no tables: the program does not even contain their code

int main() {
    Cache cache{{.memtable = {.bytes_max = 4_MiB}}}; // for records and index together

    cache.put("greeting", "hello").value();
    expect(cache.get("greeting").value() == "hello", "get returns what was put");
    cache.erase("greeting").value();
    expect(!cache.get("greeting").value(), "get of an erased key returns nothing, and is no error");

    // Put some thirty times more data than the cache can hold, and read one page again and again meanwhile.
    cache.put("page of the day", "<h1>Today</h1>").value();
    int hits = 0;
    for (int n = 0; n < 1'000'000; ++n) {
        cache.put("page " + std::to_string(n), std::string(100, '.')).value();
        if (n % 100 == 0) hits += cache.get("page of the day").value().has_value();
    }
    expect(hits == 10'000, "an entry that is read often stays");
    expect(!cache.get("page 0").value(), "an entry that nobody reads is evicted");
    expect(cache.get("page 999999").value().has_value(), "the newest entry is there");
    expect(cache.stats().memory_bytes() <= 4_MiB, "the cache stays within its budget");

    // Use a key as a lock: only one of several clients gets it.
    expect(cache.put_if_absent("lock", "ann").value(), "the first client takes the lock");
    expect(!cache.put_if_absent("lock", "bob").value(), "the second client does not get it");
    expect(cache.compare_and_set("lock", "ann", "bob").value(), "until the first client passes it on");
}
