// Maps a store type to the ring type that the simulator runs. See docs/design/testing.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/ring.hpp>
#include <kvilt/testing/detail/namespaces.hpp>

namespace kvilt::inline KVILT_ABI::testing::sim {

namespace detail {

template <class S>
struct RingOf;
template <class MemTable, class Log, class Table, class Partition, class Replication, class Conflict>
struct RingOf<Store<MemTable, Log, Table, Partition, Replication, Conflict>> {
    static_assert(Replication::replication_factor > 1,
                  "kvilt: the ring simulator needs a replicated store. To test how an unreplicated store handles "
                  "crashes, use <kvilt/testing/sim/store_crash_tester.hpp>.");
    using type = typename detail::ComposedBackend<MemTable, Log, Table, Partition, Replication, Conflict>::Ring;
};

} // namespace detail

/// The ring of the replicated store type `S`, for use as the template argument of RingSimulation and RingTester. The
/// simulation then runs the same node code as the store.
template <class S>
using RingOf = typename detail::RingOf<S>::type;

} // namespace kvilt::inline KVILT_ABI::testing::sim

#include <kvilt/detail/core/restore_macros.def>
