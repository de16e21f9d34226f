// Lets requests wait while a fence runs or a shard arrives at another node, so that none of them fails for that reason.
#pragma once

#include <kvilt/core/storage/epoch.hpp>
#include <kvilt/core/threads.hpp>
#include <kvilt/detail/env/exclusive_use.hpp>
#include <kvilt/detail/ring/in_flight_calls.hpp>

#include <atomic>
#include <cstdint>
#include <mutex>
#include <thread>
#include <utility>

namespace kvilt::cluster {

// A request gives its pass back at its quorum, while some of its messages may still be queued. The observer ends those.
class GateObserver {
public:
    virtual void before_closing() = 0;
    virtual void after_closing() noexcept = 0;
    virtual void after_opening() noexcept = 0;

protected:
    ~GateObserver() = default;
};

// Requests have a pass while they ask nodes. The gate closes for fences and while the members change. Then no request
// is under way, and new ones wait. Thread-safe. `can_close` is false for a ring that has neither fences nor member
// changes.
template <ThreadsTag Threads, bool can_close>
class RequestGate {
    using Pins = kvilt::detail::ShortPins<Threads>;

public:
    void set_observer(GateObserver& observer) noexcept { observer_ = &observer; }

    // A thread may have several: if it is inside already, it does not wait.
    class [[nodiscard]] Pass {
    public:
        explicit Pass(RequestGate& gate) : pin_(&gate.enter()) {}
        Pass(const Pass&) = delete;
        Pass& operator=(const Pass&) = delete;
        ~Pass() { end(); }

        // Gives the pass back early.
        void end() noexcept {
            if (pin_ != nullptr) Pins::leave(*std::exchange(pin_, nullptr));
        }

    private:
        typename Pins::Slot* pin_;
    };

    // While it exists the gate is closed. A thread with a pass must not create one.
    class [[nodiscard]] Closed {
    public:
        explicit Closed(RequestGate& gate) : gate_(gate), lock_(gate.closing_) {
            if (gate_.observer_ != nullptr) gate_.observer_->before_closing();
            gate_.closed_.store(true);
            for (unsigned polls = 0; gate_.pins_.oldest(none) != none;) pause_between_polls(polls);
            if (gate_.observer_ != nullptr) gate_.observer_->after_closing();
        }
        Closed(const Closed&) = delete;
        Closed& operator=(const Closed&) = delete;
        ~Closed() {
            gate_.closed_.store(false, std::memory_order_release);
            if (gate_.observer_ != nullptr) gate_.observer_->after_opening();
        }

    private:
        RequestGate& gate_;
        std::lock_guard<std::mutex> lock_;
    };

    // Exists while nodes receive shards: one at a time. A node refuses to read a shard that it has not received yet.
    class [[nodiscard]] Receiving {
    public:
        explicit Receiving(RequestGate& gate) : gate_(gate) { gate_.receptions_.fetch_add(1); }
        Receiving(const Receiving&) = delete;
        Receiving& operator=(const Receiving&) = delete;
        ~Receiving() {
            gate_.receptions_.fetch_add(1);
            gate_.receptions_.notify_all();
        }

    private:
        RequestGate& gate_;
    };

    // Decides whether a request that too few nodes have answered should be repeated, because some may have refused it
    // only until they have received its shard.
    class Attempts {
    public:
        explicit Attempts(RequestGate& gate) : gate_(gate) {}

        // Waits for what is being received. Returns false if nothing was received since the last attempt began.
        bool again() {
            const std::uint64_t now = gate_.receptions_.load();
            if (now == seen_) return false;
            if (now % 2 != 0) gate_.receptions_.wait(now);
            seen_ = now + now % 2;
            return true;
        }

    private:
        RequestGate& gate_;
        std::uint64_t seen_ = 0;
    };

private:
    static constexpr ReclaimEpoch none = ~ReclaimEpoch{0};

    // We publish our pin before we read `closed_`, and Closed sets `closed_` before it scans the pins. So at least one
    // side sees the other.
    typename Pins::Slot& enter() {
        for (;;) {
            auto& pin = pins_.enter(entered_);
            if (!closed_.load() || pin.depth > 1) [[likely]]
                return pin;
            Pins::leave(pin);
            const std::lock_guard lock(closing_); // until the gate is open
        }
    }

    GateObserver* observer_ = nullptr;
    std::atomic<bool> closed_{false};
    const std::atomic<ReclaimEpoch> entered_{1};
    Pins pins_{};
    std::mutex closing_{};
    std::atomic<std::uint64_t> receptions_{0}; // how many have begun and ended: odd while nodes receive shards
};

// A gate that never closes has nothing to wait for. Neither has one with a single thread, because no other request can
// be under way; a debug build checks that. Each node keeps its own check, because helper threads open, sync and close
// the nodes in parallel.
template <ThreadsTag Threads, bool can_close>
    requires(!Threads::many || !can_close)
class RequestGate<Threads, can_close> {
public:
    static void set_observer(GateObserver&) noexcept {}

    class [[nodiscard]] Pass {
    public:
        [[gnu::always_inline]] explicit Pass(RequestGate& gate) noexcept : entered_(gate.exclusive_use_.enter()) {}
        [[gnu::always_inline]] ~Pass() {}
        void end() noexcept {}

    private:
        typename kvilt::detail::ExclusiveUse<Threads>::Scope entered_;
    };
    struct Closed {
        explicit Closed(RequestGate&) noexcept {}
        ~Closed() {} // as a guard: it is not unused
    };
    struct Receiving {
        explicit Receiving(RequestGate&) noexcept {}
        ~Receiving() {}
    };
    struct Attempts {
        explicit Attempts(RequestGate&) noexcept {}
        static bool again() noexcept { return false; }
    };

private:
    kvilt::detail::ExclusiveUse<Threads> exclusive_use_{};
};

} // namespace kvilt::cluster
