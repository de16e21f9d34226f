// Instantiates the engine for stores that have SSTables, with or without a WAL.
#include <kvilt/table/lsm.hpp>

#include "open_engines.hpp"
#include <chrono>

namespace tool {

namespace {

using Lsm = kvilt::table::Lsm<kvilt::compression::Selectable, kvilt::reads::Cached>;

std::string key_of(std::uint64_t number) {
    std::string key = std::to_string(number);
    return key.insert(0, 16 - std::min<std::size_t>(key.size(), 16), '0');
}

// Calls act(n) for each n below `count`, and returns the number of calls per second.
template <class Act>
kvilt::Result<double> speed_of(std::uint64_t count, Act act) {
    const auto begin = std::chrono::steady_clock::now();
    for (std::uint64_t n = 0; n < count; ++n) KVILT_TRY(act(n));
    const std::chrono::duration<double> taken = std::chrono::steady_clock::now() - begin;
    return static_cast<double>(count) / std::max(taken.count(), 1e-9);
}

} // namespace

kvilt::Result<Handle> open_with_tables(const std::string& directory, const Formats& formats,
                                       const StoredPartition::Options& partition, Access access,
                                       const kvilt::Environment& environment) {
    return open_engines<Lsm>(directory, formats, partition, access, environment);
}

kvilt::Result<Speeds> measure_speeds(const std::string& directory, std::uint64_t rows, std::size_t value_bytes) {
    constexpr std::uint64_t syncs = 200;
    const kvilt::Environment& environment = kvilt::Environment::system();
    KVILT_TRY_ASSIGN(engine, kvilt::detail::engine::Engine<Policies<Lsm>>::open({}, directory, environment));
    std::string value(value_bytes, 'v');
    const auto any = [rows](std::uint64_t n) { return key_of(kvilt::ext::mix(n) % rows); };
    KVILT_TRY_ASSIGN(
        puts, speed_of(rows, [&](std::uint64_t n) { return engine->write(any(n), value, kvilt::ext::Always(), {}); }));
    KVILT_TRY_ASSIGN(synced, speed_of(syncs, [&](std::uint64_t n) {
                         return engine->write(any(n), value, kvilt::ext::Always(), {.sync = true});
                     }));
    KVILT_TRY_ASSIGN(gets, speed_of(rows, [&](std::uint64_t n) {
                         return kvilt::detail::view_value(*engine, any(n), {}, [](kvilt::Bytes) {});
                     }));
    auto scan = engine->cursor(kvilt::all(), {}, kvilt::ext::KeySpace::all);
    std::uint64_t found = 0;
    KVILT_TRY_ASSIGN(scans, speed_of(1, [&](std::uint64_t) {
                         while (scan.next()) ++found;
                         return scan.status();
                     }));
    return Speeds{.puts = puts, .synced_puts = synced, .gets = gets, .scanned = scans * static_cast<double>(found)};
}

} // namespace tool
