// Checks the log policy in bounded_log.hpp with the library's laws, and then uses it in stores with and without
// SSTables, which lose power on a simulated file system.
#include <kvilt/store.hpp>
#include <kvilt/table/lsm.hpp>
#include <kvilt/testing/laws/log_crash.hpp>

#include "../expect.hpp"
#include "bounded_log.hpp"

using namespace kvilt;
using namespace kvilt::testing;

using Bounded = extending::BoundedLog<4_KiB>;
static_assert(ext::LogPolicy<Bounded>);

void check_laws() {
    MemoryWorld world;
    world.files().create_directory("log").value();
    std::string broken = laws::check_log<Bounded>(world.environment(), "log");
    if (broken.empty()) broken = laws::check_log_crashes<Bounded>(1);
    expect(broken.empty(), broken.empty() ? "the policy obeys the log laws" : broken.c_str());
}

// Opens the store in `world`, and counts its consecutively numbered readings.
template <class Readings>
int readings_in(MemoryWorld& world) {
    const Readings readings = Readings::open("readings", {}, world.environment()).value();
    int count = 0;
    while (readings.contains(std::to_string(count)).value()) ++count;
    return count;
}

template <class Readings>
void lose_power(const typename Readings::Options& options) {
    MemoryWorld world;
    Readings readings = Readings::open("readings", options, world.environment()).value();
    int lost_max = 0;
    for (int count = 1; count <= 2000; ++count) {
        readings.put(std::to_string(count - 1), std::string(100, 'r')).value(); // never asks for a sync
        if (count % 97 != 0) continue;
        const auto after = world.crash(CrashChoice::nothing_unsynced());
        lost_max = std::max(lost_max, count - readings_in<Readings>(*after));
    }
    expect(lost_max > 0 && lost_max * 100 < 4096, "a power loss costs less than 4 KiB of writes");

    readings.put("2000", "last", {.sync = true}).value();
    expect(readings_in<Readings>(*world.crash(CrashChoice::nothing_unsynced())) == 2001, "a synced write survives");
    readings.put("2001", "in the buffer").value();
    readings.close().value();
    expect(readings_in<Readings>(world) == 2002, "the reopened store has every write");
}

int main() {
    check_laws();
    lose_power<Store<memtable::Art<>, Bounded>>({});
    lose_power<Store<memtable::Art<>, Bounded, table::Lsm<>>>({.memtable = {.bytes_max = 128_KiB}});
}
