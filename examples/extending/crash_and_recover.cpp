// Tests crash recovery on a simulated file system: process crashes, power loss and corrupted files. The store under
// test has the same type as the one you ship.
#include <kvilt/database.hpp>
#include <kvilt/testing/memory_world.hpp>

#include "../expect.hpp"

using namespace kvilt;
using namespace kvilt::testing;

Database open_ledger(MemoryWorld& world) {
    const Environment environment = world.environment();
    return Database::open("ledger", {.environment = &environment}).value();
}

// Reopens the store in `world` and counts its consecutively numbered entries. Returns -1 if the numbers have a gap.
int entries_in(MemoryWorld& world) {
    const Database ledger = open_ledger(world);
    int count = 0;
    for (auto [key, value] : ledger.scan(all()))
        if (key != std::to_string(1000 + ++count)) return -1;
    return count;
}

void lose_power() {
    MemoryWorld world;
    Database ledger = open_ledger(world);
    ledger.put("a", "1", {.sync = true}).value();
    ledger.put("b", "2").value();

    const auto after = world.crash(CrashChoice::nothing_unsynced());
    const Database recovered = open_ledger(*after);
    expect(recovered.get("a").value() == "1", "a synced write survives power loss");
    expect(!recovered.get("b").value(), "an unsynced write may be lost");
}

int main() {
    lose_power();

    MemoryWorld world;
    Database ledger = open_ledger(world);
    for (int n = 1; n <= 100; ++n) {
        const bool sync = n == 50;
        ledger.put(std::to_string(1000 + n), "entry", {.sync = sync}).value();
    }

    expect(entries_in(*world.kill()) == 100, "a process crash loses no writes");
    expect(entries_in(*world.crash(CrashChoice::nothing_unsynced())) == 50,
           "power loss keeps everything that was synced");

    // Any subset of the unsynced 512-byte sectors may have reached the disk. Try 200 random subsets.
    int least = 100;
    int most = 50;
    for (std::uint64_t seed = 1; seed <= 200; ++seed) {
        const int entries = entries_in(*world.crash(CrashChoice::seeded(seed, 80)));
        least = std::min(least, entries);
        most = std::max(most, entries);
    }
    expect(least >= 50, "each of 200 torn logs recovers a gapless prefix that contains all synced entries");
    expect(most > least, "some of them also recover unsynced entries");

    // Simulate power loss before and after every system call that a flush makes.
    ledger.sync().value();
    int moments = 0;
    int whole = 0;
    world.on_call([&](const Call&) {
        ++moments;
        whole += entries_in(*world.crash(CrashChoice::nothing_unsynced())) == 100;
    });
    ledger.flush().value();
    world.on_call({});
    expect(moments > 10 && whole == moments, "power loss at any point during a flush loses no synced entries");

    // A crash never alters synced bytes, so the store reports any change to them as corruption.
    ledger.close().value();
    const auto names = world.files().list("ledger").value();
    for (const std::string& name : names)
        if (name.starts_with("table-")) world.flip("ledger/" + name, 100, 1).value();
    const Database damaged = open_ledger(world);
    expect(damaged.verify().error() == Errc::corruption, "verify() finds a flipped bit");
    expect(damaged.get("1001").error() == Errc::corruption,
           "a read reports the corruption instead of returning a wrong value");
}
