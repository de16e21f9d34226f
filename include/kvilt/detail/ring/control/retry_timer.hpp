// Spaces out the attempts to heal a node.
#pragma once

#include <kvilt/core/result.hpp>

#include <algorithm>
#include <optional>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Times are from the monotonic clock.
class RetryTimer {
public:
    bool is_due(std::uint64_t now_us) const noexcept { return next_us_ <= now_us; }
    const std::optional<Error>& last_error() const noexcept { return error_; }
    std::uint64_t failing_for_us(std::uint64_t now_us) const noexcept { return error_ ? now_us - since_us_ : 0; }

    // A disk may recover at any moment, so a failed attempt is repeated soon, but less often if it is expensive.
    // Damage that could not be repaired rarely goes away, and gets exponential backoff of up to five minutes.
    void on_failure(const Error& error, bool is_corrupt, std::uint64_t now_us, std::uint64_t taken_us) {
        if (failures_++ == 0) since_us_ = now_us;
        error_ = error;
        const unsigned doublings = std::min(failures_, error == Errc::corruption ? 10U : is_corrupt ? 5U : 1U);
        next_us_ = now_us + std::min<std::uint64_t>((500'000ULL << doublings) + 2 * taken_us, 300'000'000);
    }

private:
    unsigned failures_ = 0;
    std::uint64_t since_us_ = 0, next_us_ = 0;
    std::optional<Error> error_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
