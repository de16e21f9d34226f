// Overwrites the keys of a store with default options on a small, real disk. See docs/guides/disk_space.md.
#pragma once

#include <kvilt/store.hpp>

#include <doctest/doctest.h>

#include "from_environment.hpp"
#include "small_disk.hpp"
#include <cstring>
#include <random>
#include <string>
#include <vector>

namespace overwrites {

using namespace kvilt;
using namespace kvilt::ext;

template <class T>
std::string error_of(const Result<T>& result) {
    return result.ok() ? "" : result.error().message();
}

inline std::string key_of(std::uint64_t number) { return std::to_string(1'000'000'000'000'000 + number); }

// Fills 40 % of a disk with keys and values, overwrites them, and checks the last value of each key.
template <class S>
void overwrite(bool in_order) {
    const std::size_t disk_bytes = from_environment("KVILT_DISK_MIB", 8) << 20;
    const char* const type = std::getenv("KVILT_DISK_TYPE");
    const SmallDisk disk(disk_bytes >> 20, type == nullptr ? "tmpfs" : type);
    if (!disk) return;
    auto store = S::open(disk.store()).value();
    std::string value(from_environment("KVILT_VALUE_BYTES", 4000), 'v');
    const std::size_t entries_per_disk = disk_bytes / (key_of(0).size() + value.size());
    std::vector<std::uint64_t> last(entries_per_disk * from_environment("KVILT_LIVE_PERCENT", 40) / 100);
    const std::uint64_t puts = last.size() + entries_per_disk * from_environment("KVILT_DISK_WRITES", 2);
    std::mt19937_64 random(test_seed());
    for (std::uint64_t put = 0; put < puts; ++put) {
        const std::uint64_t key = (in_order ? put : put < last.size() ? put * 2'147'483'647 : random()) % last.size();
        std::memcpy(value.data(), &put, sizeof put);
        if (const auto done = store.put(key_of(key), value); !done)
            FAIL("put ", put, " of ", puts, ": ", error_of(done));
        last[key] = put;
    }
    CHECK(store.stats().runs < 100);
    REQUIRE(error_of(store.close()) == "");
    store = S::open(disk.store()).value();
    for (std::uint64_t key = 0; key < last.size(); ++key) {
        std::memcpy(value.data(), &last[key], sizeof last[key]);
        if (store.get(key_of(key)).value() != value) FAIL("key ", key, " has the wrong value");
    }
}

} // namespace overwrites
