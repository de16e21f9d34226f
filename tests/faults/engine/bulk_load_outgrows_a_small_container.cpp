// "A small container needs no settings." A service with 128 MiB imports 170 MB of unsorted entries with default
// options. It must not need more memory than there is, or it is killed.
#include <kvilt/bulk_load.hpp>
#include <kvilt/database.hpp>

#include "small_machine.hpp"

int main(int argc, char** argv) {
    const auto directory = scratch(argc, argv);
    pretend_to_have(128, directory);
    auto db = expect(kvilt::Database::open(directory / "store"), "a store");
    const long peak = peak_memory_of([&] {
        kvilt::BulkLoad load(db);
        const std::string value(100, 'x');
        for (std::uint32_t n = 0; n < 1'500'000; ++n) load.put(std::to_string(n * 2'654'435'761U), value);
        expect(load.commit(), "a load");
    });
    expect(peak < 112, "a load that fits into 128 MiB", std::to_string(peak) + " MiB of anonymous memory");
}
