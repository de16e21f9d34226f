// Lets a transaction that keeps failing with conflicts block the other writers of a ring for a limited time.
// docs/decisions/0051-prevent-transaction-starvation-with-a-leased-write-gate.md
#pragma once

#include <kvilt/detail/engine/write/write_gate.hpp>
#include <kvilt/detail/ring/control/in_flight_calls.hpp>

#include <cstddef>

namespace kvilt::inline KVILT_ABI::detail::ring {

// An engine::WriteGate for requests, which have no writer lock and are counted instead. Thread-safe under
// threads::Many. A thread must not wait here while it holds a pass of the RequestGate.
template <ThreadsTag Threads>
class WriterGate {
public:
    using Turn = typename engine::WriteGate<Threads>::Turn;
    using Duration = detail::LeaseClock::duration;

    class [[nodiscard]] Pass {
    public:
        explicit Pass(WriterGate& gate) : gate_(gate) {
            for (gate_.writers_.fetch_add(1); !gate_.gate_.admits(); gate_.writers_.fetch_add(1)) {
                gate_.writers_.fetch_sub(1);
                gate_.gate_.wait_if_turned_away();
            }
        }
        Pass(const Pass&) = delete;
        Pass& operator=(const Pass&) = delete;
        ~Pass() { gate_.writers_.fetch_sub(1); }

    private:
        WriterGate& gate_;
    };

    // Also waits for the writes in flight, but not beyond the lease.
    Turn close(Duration lease) {
        const Turn turn = gate_.close(lease);
        const auto end = detail::LeaseClock::now() + lease;
        for (unsigned polls = 0; writers_.load() != 0 && detail::LeaseClock::now() < end;) pause_between_polls(polls);
        return turn;
    }
    void open(Turn turn) noexcept { gate_.open(turn); }
    bool is_closed_for(Turn turn) { return gate_.is_closed_for(turn); }

private:
    engine::WriteGate<Threads> gate_{};
    typename Threads::template Atomic<std::size_t> writers_{0};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
