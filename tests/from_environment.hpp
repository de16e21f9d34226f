// Reads the environment variables that control randomized tests. See docs/design/testing.md.
#pragma once

#include <algorithm>
#include <cstdint>
#include <cstdlib>

inline std::uint64_t from_environment(const char* name, std::uint64_t otherwise) {
    const char* text = std::getenv(name);
    return text == nullptr ? otherwise : std::strtoull(text, nullptr, 10);
}

// The default is fixed, so that a commit either always passes or always fails.
inline std::uint64_t test_seed() { return from_environment("KVILT_SEED", 20261226); }

// Tests try one in this many crash points, failing calls, seeds or steps.
inline std::uint64_t crash_every() { return std::max<std::uint64_t>(1, from_environment("KVILT_CRASH_EVERY", 1)); }

// The steps of a long random test.
inline std::uint64_t shortened(std::uint64_t steps) { return std::max<std::uint64_t>(1, steps / crash_every()); }

// The seeds of a campaign. Sanitizers get no fewer, because the checks that its faults have occurred need enough runs.
inline std::uint64_t sampled_seeds(std::uint64_t seeds) { return std::max(shortened(seeds), seeds / 12); }

// The steps of a test that is long only with sanitizers: an eighth where they run.
inline std::uint64_t fewer_if_sanitized(std::uint64_t steps) {
    return crash_every() < 32 ? steps : std::max<std::uint64_t>(1, steps / 8);
}
