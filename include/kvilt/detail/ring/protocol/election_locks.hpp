// Serializes the elections that the threads of one process run.
#pragma once

#include <kvilt/core/threads.hpp>

#include <array>
#include <cstddef>
#include <type_traits>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Serializes operations. The owner may be blocked on a hung disk, so waiters can time out.
template <ThreadsTag Threads>
using TurnMutex = std::conditional_t<Threads::many, std::timed_mutex, typename Threads::Mutex>;

// Safety never depends on these locks, because each voter votes once per term. But if two threads elect leaders for a
// group concurrently, the later term deposes the first leader, and writes in flight end with Errc::outcome_unknown
// although every node is up. So a thread holds the group's lock from its poll of the voters until it has a leader, and
// the next thread's poll finds that leader. All coordinators of a process share one instance.
//
// Where nodes have queues, the same lock also makes writes enter the queues of the followers in the leader's order.
template <ThreadsTag Threads>
class ElectionLocks {
public:
    TurnMutex<Threads>& of(std::size_t group) noexcept { return stripes_[group % stripes_.size()]; }

private:
    std::array<TurnMutex<Threads>, Threads::many ? 64 : 1> stripes_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
