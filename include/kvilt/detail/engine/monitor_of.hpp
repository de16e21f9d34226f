// The engine's monitoring hooks. These defaults compile to nothing, and <kvilt/monitoring.hpp> specializes them.
// docs/decisions/0037-make-monitoring-part-of-the-stores-type.md
#pragma once

#include <kvilt/core/activity.hpp>

namespace kvilt::inline KVILT_ABI::detail::engine {

template <class P>
struct State;
template <class P>
struct TablesOf;

// A scope guard that measures how long a call is blocked.
template <class P>
class Stall {
public:
    Stall(const State<P>&, StallCause) noexcept {}
};

// A scope guard that measures one slice of a background task. After the last slice, call finish() with a function that
// returns the number of bytes that the task wrote or freed.
template <class P>
class TaskTimer {
public:
    TaskTimer(const State<P>&, BackgroundTask) noexcept {}
    template <class Bytes>
    void finish(Bytes) const noexcept {}
};

// Selects the engine's handle to its monitor, and the type of the option that supplies it.
template <class P>
struct MonitorOf {
    struct type {};
    struct Options {};
};

// Selects the snapshot registry of a State. With a monitor, the registry also records the age of each snapshot.
template <class P, class Snapshots>
struct MonitoredSnapshotsOf {
    using type = Snapshots;
};

// Selects the type that receives the result of an SSTable lookup.
template <class P>
struct FoundIn {
    using type = typename TablesOf<P>::type::Found;
};
template <class P>
using FoundOf = typename FoundIn<P>::type;

// True if the policies include a monitor.
template <class P>
concept Monitored = requires { typename P::MemTable::EventHook; };

} // namespace kvilt::inline KVILT_ABI::detail::engine
