// The seed of all in-memory hash tables.
#pragma once

#include <kvilt/detail/env/system_random.hpp>

#include <cstdint>

namespace kvilt::inline KVILT_ABI::memtable::detail {

// A random seed that is drawn once per process. Without knowing it, an attacker cannot choose keys that collide.
// Nothing on disk depends on the seed. The tests overwrite it at startup to make their runs reproducible.
inline std::uint64_t& process_seed() {
    static std::uint64_t seed = detail::SystemRandom().next();
    return seed;
}

} // namespace kvilt::inline KVILT_ABI::memtable::detail
