// Random numbers for simulations. Only integer arithmetic is used, so results are identical on every compiler and
// machine.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/testing/detail/namespaces.hpp>

/// @cond
namespace kvilt::inline KVILT_ABI::testing::sim::detail {

// A pseudorandom generator whose nth output depends only on the seed and n.
class DeterministicRandom {
public:
    explicit DeterministicRandom(std::uint64_t seed) noexcept : seed_(seed) {}

    std::uint64_t next() noexcept { return mix(seed_, count_++); }

    // Returns a number from 0 to `bound` - 1; `bound` must not be 0. The modulo bias is negligible for bounds far below
    // 2^64.
    std::uint64_t below(std::uint64_t bound) noexcept { return next() % bound; }

    // Returns a number from `least` to `most`, inclusive.
    std::uint64_t between(std::uint64_t least, std::uint64_t most) noexcept { return least + below(most - least + 1); }

    // Returns true with this probability, in parts per million.
    bool chance_ppm(std::uint64_t per_million) noexcept { return below(1'000'000) < per_million; }

    // Draws from a Pareto distribution with exponent 1, capped at `most`: one in k results exceeds k * `scale`. `scale`
    // must be below 2^43.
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

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
/// @endcond
