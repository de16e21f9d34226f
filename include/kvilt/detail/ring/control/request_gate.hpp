// Holds requests back during a fence or a shard move, so that they wait instead of failing.
#pragma once

#include <kvilt/core/threads.hpp>
#include <kvilt/detail/env/exclusive_use.hpp>
#include <kvilt/detail/ring/control/in_flight_calls.hpp>

#include <atomic>
#include <cstdint>
#include <mutex>

namespace kvilt::inline KVILT_ABI::detail::ring {

// A request releases its pass at its quorum, while some of its messages may still be queued. The observer drains or
// discards them.
class GateObserver {
public:
    virtual void before_closing() = 0;
    virtual void after_closing() noexcept = 0;
    virtual void after_opening() noexcept = 0;

protected:
    ~GateObserver() = default;
};

// A reader-writer gate. Requests hold a Pass while they contact nodes. The gate closes for fences and membership
// changes; while it is closed, no request is in flight and new ones wait. Thread-safe.
class RequestGate {
public:
    // Unless `is_used`, requests pass an OpenGate instead, and closing has no effect.
    explicit RequestGate(bool is_used) : is_used_(is_used) { requests_.open(); }

    void set_observer(GateObserver& observer) noexcept { observer_ = is_used_ ? &observer : nullptr; }

    // Waits briefly for the requests in flight, without holding up new ones. Returns whether they have all ended.
    bool wait_for_earlier_requests(std::chrono::milliseconds limit = std::chrono::milliseconds(4)) {
        return is_used_ && requests_.wait_for_earlier_calls(limit);
    }

    // Reentrant: a thread that already holds a pass does not wait.
    struct [[nodiscard]] Pass : InFlightCalls::CallGuard {
        explicit Pass(RequestGate& gate) : CallGuard(gate.requests_, gate.closing_) {}
    };

    // Keeps the gate closed for its lifetime. A thread that holds a pass must not create one.
    class [[nodiscard]] Closed {
    public:
        explicit Closed(RequestGate& gate) : gate_(gate), lock_(gate.closing_) {
            if (!gate_.is_used_) return;
            if (gate_.observer_ != nullptr) gate_.observer_->before_closing();
            gate_.requests_.close();
            if (gate_.observer_ != nullptr) gate_.observer_->after_closing();
        }
        ~Closed() {
            gate_.requests_.open();
            if (gate_.observer_ != nullptr) gate_.observer_->after_opening();
        }

    private:
        RequestGate& gate_;
        std::lock_guard<std::mutex> lock_;
    };

    // Marks a period in which nodes receive shards; only one may exist at a time. A node rejects reads of a shard that
    // it has not received yet.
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

    // Decides whether to retry a request that missed its quorum, since some nodes may have rejected it only because
    // they were still receiving its shard.
    class Attempts {
    public:
        explicit Attempts(RequestGate& gate) : gate_(gate) {}

        // Waits for the transfer in progress, if any. Returns false if there was no transfer since the last attempt
        // started.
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
    bool is_used_;
    GateObserver* observer_ = nullptr;
    InFlightCalls requests_{};
    std::mutex closing_{};
    std::atomic<std::uint64_t> receptions_{0}; // counts starts and ends: odd while nodes receive shards
};

// A gate that never closes has nothing to wait for. Neither does a single-threaded one, because no other request can be
// in flight; debug builds check this. Each node keeps its own check, because helper threads open, sync and close the
// nodes in parallel.
template <ThreadsTag Threads>
class OpenGate {
public:
    class [[nodiscard]] Pass {
    public:
        [[KVILT_ALWAYS_INLINE]] explicit Pass(OpenGate& gate) noexcept : entered_(gate.exclusive_use_.enter()) {}
        [[KVILT_ALWAYS_INLINE]] ~Pass() {}
        void end() noexcept {}

    private:
        typename detail::ExclusiveUse<Threads>::Scope entered_;
    };
    struct Attempts {
        explicit Attempts(OpenGate&) noexcept {}
        static bool again() noexcept { return false; }
    };

private:
    detail::ExclusiveUse<Threads> exclusive_use_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
