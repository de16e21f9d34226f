// A store with several shards in one process. Writes to different shards run in parallel, and a scan still returns all
// keys in order.
#include <kvilt/log/written.hpp>
#include <kvilt/partition/range.hpp>
#include <kvilt/store.hpp>
#include <kvilt/table/lsm.hpp>

#include "../expect.hpp"
#include <filesystem>
#include <thread>

using namespace kvilt;

using Events = Store<memtable::Art<threads::Many>, log::Written, table::Lsm<compaction::Tiered>, partition::Range>;

int main() {
    std::filesystem::remove_all("events"); // left over from an earlier run
    const Events::Options options{.partition = {.splits = {"g", "n", "t"}}};
    Events events = Events::open("events", options).value();
    expect(events.stats().shards == 4, "three split points make four shards");

    {
        std::vector<std::jthread> writers;
        for (const std::string user : {"ann", "joe", "pat", "zoe"}) // each user's keys are in a different shard
            writers.emplace_back([&events, user] {
                for (int n = 10'000; n < 20'000; ++n) events.put(user + "/" + std::to_string(n), "clicked").value();
            });
    }

    int count = 0;
    std::string last;
    bool ordered = true;
    for (auto [key, value] : events.scan(all())) {
        ordered = ordered && last < key;
        last = key;
        ++count;
    }
    expect(count == 40'000 && ordered, "a scan returns the keys of all shards in order");

    Batch move; // an atomic batch that spans two shards
    move.erase("ann/10000");
    move.put("zoe/09999", "moved");
    events.apply(move).value();
    const auto before = events.snapshot(); // one consistent view of all shards
    events.put("ann/10000", "back again").value();
    expect(!before.get("ann/10000").value() && before.get("zoe/09999").value() == "moved",
           "the snapshot sees the whole cross-shard batch");
}
