// The workload for instruction counting, divided into phases that callgrind measures separately. See compare.py.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/store.hpp>

#include <cstdlib>
#include <string>
#include <valgrind/callgrind.h>

using namespace kvilt;
using namespace kvilt::ext;

inline constexpr std::uint64_t key_count = 20'000; // as in compare.py
inline const std::string hundred_bytes(100, 'v');

inline std::string key_of(std::uint64_t number) {
    std::string key = std::to_string(mix(number) % 10'000'000'000'000'000u);
    key.insert(0, 16 - key.size(), '0');
    return key;
}

class Keys {
public:
    Keys() {
        for (std::uint64_t number = 0; number < key_count; ++number) text_ += key_of(number);
    }
    Bytes operator[](std::size_t number) const { return Bytes(text_).substr(number * 16, 16); }

private:
    std::string text_{};
};

// Lets callgrind count the instructions of `act` under this name.
template <class Act>
void phase(const std::string& name, Act act) {
    CALLGRIND_ZERO_STATS;
    act();
    CALLGRIND_DUMP_STATS_AT(name.c_str());
}

template <class S>
void write_and_read(const std::string& name, S& store, const Keys& keys) {
    phase(name + " put", [&] {
        for (std::size_t n = 0; n < key_count; ++n) store.put(keys[n], hundred_bytes).value();
    });
    std::size_t bytes = 0;
    phase(name + " view", [&] {
        for (std::size_t n = 0; n < key_count; ++n)
            store.view(keys[n], [&](Bytes found) { bytes += found.size(); }).value();
    });
    if (bytes != key_count * hundred_bytes.size()) std::abort();
    phase(name + " get", [&] {
        for (std::size_t n = 0; n < key_count; ++n) bytes += store.get(keys[n]).value()->size();
    });
    phase(name + " overwrite", [&] {
        for (std::size_t n = 0; n < key_count; ++n) store.put(keys[n], hundred_bytes).value();
    });
    if (bytes != 2 * key_count * hundred_bytes.size()) std::abort();
}
