// The deadline of a remote call.
#pragma once

#include <kvilt/detail/env/os/chrono.hpp>
#include <kvilt/detail/remote/namespaces.hpp>

#include <algorithm>

namespace kvilt::inline KVILT_ABI::remote::detail {

class TimeLimit {
public:
    using Clock = std::chrono::steady_clock;

    explicit TimeLimit(Clock::duration from_now) : end_(Clock::now() + from_now) {}

    Clock::time_point end() const noexcept { return end_; }
    Clock::duration left() const { return std::max(end_ - Clock::now(), Clock::duration::zero()); }
    bool passed() const { return Clock::now() >= end_; }

    // Returns a limit for one step of the call, never later than this limit.
    TimeLimit at_most(Clock::duration from_now) const {
        TimeLimit part(from_now);
        part.end_ = std::min(part.end_, end_);
        return part;
    }

    // The remaining time for poll(), rounded up so that the wait does not end early.
    int left_ms() const {
        const auto milliseconds = std::chrono::ceil<std::chrono::milliseconds>(left()).count();
        return static_cast<int>(std::min<decltype(milliseconds)>(milliseconds, 1'000'000'000));
    }

private:
    Clock::time_point end_;
};

} // namespace kvilt::inline KVILT_ABI::remote::detail
