// The compact and bench commands.
#include <kvilt/env/system.hpp>

#include "commands.hpp"
#include "store.hpp"
#include <cstdlib>
#include <iomanip>
#include <iostream>
#include <locale>

namespace tool {

namespace {

using kvilt::Result;

struct RemovedAtEnd {
    std::string path;
    ~RemovedAtEnd() { static_cast<void>(kvilt::ext::remove_tree(*kvilt::Environment::system().files, path)); }
};

struct Grouped : std::numpunct<char> { // 1,234,567
    char do_thousands_sep() const override { return ','; }
    std::string do_grouping() const override { return "\3"; }
};

} // namespace

Result<void> compact(const std::string& directory) {
    KVILT_TRY_ASSIGN(store, Store::open(directory, Access::compact));
    KVILT_TRY_ASSIGN(before, store->verify()); // never compact a corrupt store
    const auto compacted = store->handle().compact();
    const auto after = store->verify();
    KVILT_TRY(store->handle().close());
    KVILT_TRY(compacted);
    KVILT_TRY(after);
    std::cout << "compacted the store from " << before << " bytes to " << *after << " bytes\n";
    return {};
}

Result<void> bench(const std::string& place, std::uint64_t rows, std::size_t value_bytes) {
    const std::string directory = kvilt::Environment::system().files->absolute(place);
    KVILT_TRY_ASSIGN(there, kvilt::Environment::system().files->exists(directory));
    if (!there) return kvilt::failure(kvilt::Errc::not_found, "bench", directory + " does not exist");
    const std::string path = directory + "/kvilt-bench-" + std::to_string(kvilt::Environment::system().random->next());
    const RemovedAtEnd store{path};
    const auto speeds = measure_speeds(store.path, rows, value_bytes);
    if (!speeds) return std::unexpected(speeds.error());
    std::cout.imbue(std::locale(std::locale(), new Grouped));
    std::cout << "temporary store in " << directory << ", " << rows << " rows, 16-byte keys, " << value_bytes
              << "-byte values:\n";
    const auto print = [](double speed, const char* what) {
        std::cout << std::setw(14) << static_cast<std::uint64_t>(speed) << what;
    };
    print(speeds->puts, " rows/s  writes (survive a process crash)\n");
    print(speeds->synced_puts, " rows/s  synced writes (survive power loss)\n");
    print(speeds->gets, " rows/s  random reads, mostly from memory\n");
    print(speeds->scanned, " rows/s  sequential scan\n");
    return {};
}

} // namespace tool
