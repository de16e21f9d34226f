// Ring-wide TTL state: the clock, and whether the ring has ever stored a deadline.
// docs/decisions/0076-support-ttls-with-leaders-and-vector-clocks.md
#pragma once

#include <kvilt/conflict/concept.hpp>
#include <kvilt/detail/engine/expiry/replica_clock.hpp>
#include <kvilt/detail/ring/protocol/clock_copies.hpp>

#include <atomic>
#include <mutex>

namespace kvilt::inline KVILT_ABI::detail::ring {

// True if releases without TTL support for C use the same format name, so that the first TTL must mark the store.
template <class C>
inline constexpr bool marks_first_ttl = HasDeadlines<C> && requires { requires C::marks_first_ttl; };

// A node may remove the values that have expired by `durable`. If that leaves one whose expiry is_pending(), the
// request must fail with not_durable_error(): see rule 5 of ClockKeeper.
struct ExpiryTime {
    Deadline durable, now;
    std::size_t nodes; // that have recorded `durable`
    const ClockCopies* copies;

    // Returns the cell without the values that have expired by `durable`, of which it has at least one.
    template <class C>
    Cell remove_expired(const Cell& cell, std::string& scratch) const {
        copies->use(C::total_order ? C::deadline(cell) : durable);
        return C::expired(cell, durable, scratch);
    }
    bool is_pending(Deadline deadline) const noexcept { return durable < deadline && deadline <= now; }
    // The error never reaches the user, so its `os_code` can carry the number of nodes to the client.
    [[KVILT_NOINLINE]] static std::unexpected<Error> not_durable_error(std::size_t nodes = 1) {
        return failure(Errc::clock_ahead, "read", "a value has expired, but the time is not durable yet",
                       static_cast<int>(nodes - 1));
    }
    static std::size_t nodes_of(const Error& not_durable) noexcept {
        return static_cast<std::size_t>(not_durable.os_code) + 1;
    }
};

// Until a ring stores its first deadline, its requests skip all TTL work and its files stay readable by older releases.
//
// 1. The TTL marker is durable in the ring's manifest before in_use() becomes true, unless its disk has failed.
// 2. in_use() becomes true before the first cell with a deadline is sent, and never becomes false again.
// 3. Once in_use(), a node logs the marker in its metadata before it stores a client's write. The marker is therefore
//    as durable as the first deadline, and the ring restores its manifest from it.
//
// Thread-safe.
class TtlState {
public:
    // It starts no later than in_use() allows a request to store a deadline: see ClockKeeper. Null in simulations of
    // rings without leaders, where each node has a clock of its own.
    std::shared_ptr<engine::ReplicaClock> clock{};
    ClockCopies clock_copies{};

    bool in_use() const noexcept { return in_use_.load(std::memory_order_acquire); }
    void set_in_use() noexcept { in_use_.store(true, std::memory_order_release); }

    // Held while the first TTL rewrites the ring's manifest. Lock it after the operator's mutex.
    auto& manifest_mutex() noexcept { return manifest_mutex_; }

private:
    std::atomic<bool> in_use_{false};
    std::mutex manifest_mutex_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
