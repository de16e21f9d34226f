// Counts the calls in flight in a node or a ring, so that closing it can wait for them.
#pragma once

#include <kvilt/core/storage/epoch.hpp>
#include <kvilt/core/threads.hpp>

#include <atomic>
#include <mutex>
#include <thread>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Calls usually finish within microseconds, but waiting for one that is blocked on a slow disk must not spin.
inline void pause_between_polls(unsigned& polls) {
    if (polls < 1'000)
        ++polls, std::this_thread::yield();
    else
        std::this_thread::sleep_for(std::chrono::microseconds(200));
}

// Starts out closed. open() and close() need external synchronization, and must not be called while holding a
// CallGuard. Guards may be nested.
class InFlightCalls {
    using Pins = detail::ShortPins<threads::Many>;

public:
    class [[nodiscard]] CallGuard {
    public:
        explicit CallGuard(InFlightCalls& in_flight) : pin_(in_flight.enter()) {}
        // Waits instead of failing, unless it is nested. Whoever closes must hold `closing` until it has reopened.
        CallGuard(InFlightCalls& in_flight, std::mutex& closing) {
            while ((pin_ = in_flight.enter(/*admits_nested=*/true)) == nullptr) const std::lock_guard wait(closing);
        }
        CallGuard(const CallGuard&) = delete;
        CallGuard& operator=(const CallGuard&) = delete;
        ~CallGuard() { end(); }
        void end() noexcept {
            if (pin_ != nullptr) Pins::leave(*std::exchange(pin_, nullptr));
        }
        explicit operator bool() const noexcept { return pin_ != nullptr; }

    private:
        Pins::Slot* pin_;
    };

    // With a single thread there is nothing to wait for.
    struct UnsharedGuard {
        explicit UnsharedGuard(InFlightCalls& in_flight) : is_open(in_flight.is_open()) {}
        explicit operator bool() const noexcept { return is_open; }
        bool is_open;
    };
    template <ThreadsTag Threads>
    using GuardOf = std::conditional_t<Threads::many, CallGuard, UnsharedGuard>;

    void open() noexcept { closed_.store(false, std::memory_order_release); }
    bool is_open() const noexcept { return !closed_.load(std::memory_order_acquire); }

    // Rejects new calls, and waits for those in flight.
    void close() noexcept {
        closed_.store(true);
        for (unsigned polls = 0; pins_.oldest(none) != none;) pause_between_polls(polls);
    }

    // Waits briefly for the calls in flight, without holding up new ones. Returns whether they have all ended.
    bool wait_for_earlier_calls(std::chrono::milliseconds limit) {
        const ReclaimEpoch now = entered_.fetch_add(1) + 1;
        for (int polls = 0; polls < 5 * limit.count();
             ++polls, std::this_thread::sleep_for(std::chrono::microseconds(200)))
            if (pins_.oldest(none) >= now) return true;
        return false;
    }

private:
    // A caller publishes its pin before reading `closed_`, and close() sets `closed_` before scanning the pins, so at
    // least one side sees the other. Each thread has its own pin, so calls do not contend for a cache line.
    Pins::Slot* enter(bool admits_nested = false) {
        auto& pin = pins_.enter(entered_);
        if (!closed_.load() || (admits_nested && pins_.held_by_this_thread() > 1)) [[likely]]
            return &pin;
        Pins::leave(pin);
        return nullptr;
    }

    static constexpr ReclaimEpoch none = ~ReclaimEpoch{0};

    std::atomic<bool> closed_{true};
    std::atomic<ReclaimEpoch> entered_{1};
    Pins pins_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
