// Runs a fixed workload on several compositions while callgrind counts the instructions of each phase. See compare.py.
#include <kvilt/log/mapped.hpp>
#include <kvilt/memtable/art.hpp>
#include <kvilt/memtable/hash.hpp>
#include <kvilt/store.hpp>
#include <kvilt/table/lsm.hpp>

#include "phases.hpp"
#include <string>

// Defined in database.cpp and rings.cpp.
void count_database(const std::string& directory);
void count_rings(const Keys& keys);

namespace {

// Costs as much as the system's clock, but its monotonic time stands still. Under callgrind an access to memory can be
// slow enough to pass for a device read, which would make the counts depend on the machine.
struct StoppedClock final : Clock {
    std::chrono::microseconds monotonic_time() const override { return real.monotonic_time() * 0; }
    WallTime wall_time() const override { return real.wall_time(); }
    void sleep_for(Duration duration) override { real.sleep_for(duration); }

    Clock& real = *Environment::system().clock;
};

template <class S>
void scan(const std::string& name, S& store) {
    std::size_t found = 0;
    phase(name + " scan", [&] {
        store
            .scan(all(),
                  [&](Bytes, Bytes) {
                      ++found;
                      return Visit::more;
                  })
            .value();
    });
    if (found != key_count) std::abort();
}

template <class S>
void run_on_disk(const std::string& name, const std::string& directory, const Keys& keys) {
    const std::string path = directory + "/" + name;
    {
        auto store = S::open(path).value();
        write_and_read(name, store, keys);
        if constexpr (S::template has<Capability::ordered_keys>) scan(name, store);
    } // not closed, so that opening it replays the log
    phase(name + " recovery", [&] { (void)S::open(path).value(); });
    if constexpr (S::template has<Capability::sstables>) {
        StoppedClock clock;
        Environment environment = Environment::system();
        environment.clock = &clock;
        auto store = S::open(path, {}, environment).value();
        store.flush().value();
        store.compact().value();
        std::size_t bytes = 0;
        phase(name + " view of a table", [&] {
            for (std::size_t n = 0; n < key_count; ++n)
                store.view(keys[n], [&](Bytes found) { bytes += found.size(); }).value();
        });
        if (bytes != key_count * hundred_bytes.size()) std::abort();
        scan(name + " table", store);
        for (std::size_t n = 0; n < key_count; n += 10) store.put(keys[n], hundred_bytes).value();
        phase(name + " view beside a memtable", [&] {
            for (std::size_t n = 0; n < key_count; ++n)
                store.view(keys[n], [&](Bytes found) { bytes += found.size(); }).value();
        });
        if (bytes != 2 * key_count * hundred_bytes.size()) std::abort();
    }
}

} // namespace

int main(int, char** arguments) {
    memtable::detail::process_seed() = 1; // the counts of hash stores depend on which keys collide

    const std::string directory = arguments[1]; // an empty directory
    const Keys keys;
    Store<memtable::Hash<>> cache;
    write_and_read("hash", cache, keys);
    run_on_disk<Store<memtable::Hash<>, log::Mapped>>("bitcask", directory, keys);
    run_on_disk<Store<memtable::Art<>, log::Mapped, table::Lsm<>>>("lsm", directory, keys);
    run_on_disk<Store<memtable::Art<threads::Many>, log::Mapped, table::Lsm<>>>("lsm_many", directory, keys);
    count_database(directory);
    count_rings(keys);
}
