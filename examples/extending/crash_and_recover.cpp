// Simulates killed processes, power loss and damaged files in memory. The store is the same type that you ship.
#include <kvilt/log/mapped.hpp>
#include <kvilt/store.hpp>
#include <kvilt/table/lsm.hpp>
#include <kvilt/testing/memory_world.hpp>

#include "../expect.hpp"

using namespace kvilt;

using Ledger = Store<memtable::Art<>, log::Mapped, table::Lsm<>>;

// Counts the entries 1, 2, 3, ... in the store of `world`; returns -1 if one of them is missing in between.
int entries_in(MemoryWorld& world) {
    const Ledger ledger = Ledger::open("ledger", {}, world.environment()).value();
    int count = 0;
    for (auto [key, value] : ledger.scan(all()))
        if (key != std::to_string(1000 + ++count)) return -1;
    return count;
}

void lose_power() {
    MemoryWorld world;
    Ledger ledger = Ledger::open("ledger", {}, world.environment()).value();
    ledger.put("a", "1", {.sync = true}).value();
    ledger.put("b", "2").value();

    const auto after = world.crash(CrashChoice::nothing_unsynced());
    const Ledger recovered = Ledger::open("ledger", {}, after->environment()).value();
    expect(recovered.get("a").value() == "1", "a synced write survives a power failure");
    expect(!recovered.get("b").value(), "here the other one did not");
}

int main() {
    lose_power();

    MemoryWorld world;
    Ledger ledger = Ledger::open("ledger", {}, world.environment()).value();
    for (int n = 1; n <= 100; ++n) {
        const bool sync = n == 50;
        ledger.put(std::to_string(1000 + n), "entry", {.sync = sync}).value();
    }

    expect(entries_in(*world.kill()) == 100, "a killed process loses no write");
    expect(entries_in(*world.crash(CrashChoice::nothing_unsynced())) == 50,
           "power loss keeps everything that was synced");

    // Each unsynced sector of 512 bytes may have reached the disk or not, in any combination. Try 200 of them.
    int least = 100;
    int most = 50;
    for (std::uint64_t seed = 1; seed <= 200; ++seed) {
        const int entries = entries_in(*world.crash(CrashChoice::seeded(seed, 80)));
        least = std::min(least, entries);
        most = std::max(most, entries);
    }
    expect(least >= 50, "each of 200 torn logs recovers a gapless prefix that contains all synced entries");
    expect(most > least, "and some recover more than that");

    // Lose power before and after each call that a flush makes to the system.
    ledger.sync().value();
    int moments = 0;
    int whole = 0;
    world.on_call([&](const Call&) {
        ++moments;
        whole += entries_in(*world.crash(CrashChoice::nothing_unsynced())) == 100;
    });
    ledger.flush().value();
    world.on_call({});
    expect(moments > 10 && whole == moments, "power loss at any moment of a flush loses no synced entry");

    // A crash never changes synced bytes. If they change all the same, the file is damaged, and the store reports it.
    ledger.close().value();
    const auto names = world.files().list("ledger").value();
    for (const std::string& name : names)
        if (name.starts_with("table-")) world.flip("ledger/" + name, 100, 1).value();
    const auto damaged = Ledger::open("ledger", {}, world.environment());
    expect(damaged && damaged->verify().error() == Errc::corruption, "verify() finds a flipped bit");
    expect(damaged->get("1001").error() == Errc::corruption,
           "and a read reports it instead of returning a wrong value");
}
