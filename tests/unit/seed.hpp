// Returns the seed for a randomized test: KVILT_SEED if it is set, and otherwise a fixed default.
#pragma once

#include "../from_environment.hpp"

inline std::uint64_t seed() { return from_environment("KVILT_SEED", 20'261'121); }
