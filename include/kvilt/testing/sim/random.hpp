// Random numbers for simulations. Integers only, so that every compiler and machine gets the same numbers.
#pragma once

#include <kvilt/core/storage/checksum.hpp>

namespace kvilt::sim {

// The nth number depends only on the seed and n.
class DeterministicRandom {
public:
    explicit DeterministicRandom(std::uint64_t seed) noexcept : seed_(seed) {}

    std::uint64_t next() noexcept { return mix(seed_, count_++); }

    // Returns 0 to `bound` - 1; `bound` must not be 0. Evenly distributed enough for bounds far below 2^64.
    std::uint64_t below(std::uint64_t bound) noexcept { return next() % bound; }

    // Returns `least` to `most`, both included.
    std::uint64_t between(std::uint64_t least, std::uint64_t most) noexcept { return least + below(most - least + 1); }

    // Returns true with this probability, in parts per million.
    bool chance_ppm(std::uint64_t per_million) noexcept { return below(1'000'000) < per_million; }

    // Pareto distribution with exponent 1: the result exceeds k * `scale` once in k times, but is at most `most`.
    // `scale` must be below 2^43.
    std::uint64_t heavy_tailed(std::uint64_t scale, std::uint64_t most) noexcept {
        const std::uint64_t part = (next() >> 44) + 1; // of 2^20
        if (scale >= most) return most;
        const std::uint64_t drawn = (scale << 20) / part;
        return drawn < most ? drawn : most;
    }

private:
    std::uint64_t seed_;
    std::uint64_t count_ = 0;
};

} // namespace kvilt::sim
