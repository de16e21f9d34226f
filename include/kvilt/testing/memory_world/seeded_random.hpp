// A deterministic random number source for tests.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/env/random.hpp>
#include <kvilt/testing/detail/namespaces.hpp>

#include <atomic>

namespace kvilt::inline KVILT_ABI::testing {

/// A Random whose sequence is fully determined by its seed, for reproducible tests. Thread-safe.
class SeededRandom final : public Random {
public:
    /// Creates a generator. Generators with equal seeds produce identical sequences.
    explicit SeededRandom(std::uint64_t seed = 1) noexcept : seed_(seed) {}
    std::uint64_t next() override { return mix(seed_, count_++); }

private:
    std::uint64_t seed_;
    std::atomic<std::uint64_t> count_{0};
};

} // namespace kvilt::inline KVILT_ABI::testing

#include <kvilt/detail/core/restore_macros.def>
