// What an engine tells its monitor. Without a monitor, all of this is empty: <kvilt/monitoring.hpp> has the real one.
// docs/decisions/0037-a-monitor-is-part-of-the-type.md
#pragma once

#include <kvilt/core/activity.hpp>

namespace kvilt::engine {

template <class P>
struct State;
template <class P>
struct TablesOf;

// Exists while a call waits because of `cause`.
template <class P>
class Stall {
public:
    Stall(const State<P>&, StallCause) noexcept {}
};

// Exists while a thread works on a piece of a task. When that was the last piece it calls finish(), with a function
// that returns how many bytes the task has written or freed.
template <class P>
class TaskTimer {
public:
    TaskTimer(const State<P>&, Task) noexcept {}
    template <class Bytes>
    void finish(Bytes) const noexcept {}
};

// What an engine knows of its monitor, and the option that it gets it by.
template <class P>
struct MonitorOf {
    struct type {};
    struct Options {};
};

// The snapshots of a State, which may also remember their times.
template <class P, class Snapshots>
struct MonitoredSnapshotsOf {
    using type = Snapshots;
};

// Where a look-up in the tables puts what it finds.
template <class P>
struct FoundIn {
    using type = typename TablesOf<P>::type::Found;
};
template <class P>
using FoundOf = typename FoundIn<P>::type;

// Whether the composition has a monitor.
template <class P>
concept Monitored = requires { typename P::MemTable::EventHook; };

} // namespace kvilt::engine
