// Metrics and events. A Database has them if it is opened with {.metrics = true} or {.on_event = hook}. Given a store
// type Plain:
//   using Ledger = kvilt::Monitored<Plain>;        // records latencies, stalls and errors for metrics_of()
//   using Ledger = kvilt::Monitored<Plain, Hook>;  // also reports events, such as flushes and stalls
// docs/guides/monitoring.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/front/backend_access.hpp>
#include <kvilt/detail/front/monitored_store.hpp>
#include <kvilt/detail/ring/control/ring_monitor.hpp>
#include <kvilt/ring/metrics.hpp>
#include <kvilt/store.hpp>

namespace kvilt::inline KVILT_ABI {

namespace detail {

template <class S, class Hook>
struct MonitoredStore;
template <class M, class L, class T, class P, class R, class C, class Hook>
struct MonitoredStore<Store<M, L, T, P, R, C>, Hook> {
    static_assert(
        R::kind == ReplicationKind::none || std::same_as<Hook, NoHook>,
        "kvilt: a replicated store reports no events. Omit the hook, and poll cluster().health() or metrics_of().");
    using type = Store<MonitoredMemTable<M, Hook>, L, T, P, R, C>;
};

} // namespace detail

/// The store type `S` with monitoring enabled. It records Metrics and can pass each Event to a hook.
///
/// A monitored store uses the same files as `S`, so you can add or remove monitoring between runs. Pass the hook in the
/// option `{.on_event = hook}`. If you omit it, the store uses a default-constructed `Hook`.
///
/// **How the hook is called.** Events are queued, and delivered at the end of an operation or a piece of background
/// work. With threads::Many, the hook may therefore run on any thread that uses the store or on a background thread,
/// whichever thread caused the event. It is never called concurrently or with a lock held. It blocks its thread while
/// it runs, and a slow hook causes events to be dropped (see Metrics::lost_events). Exceptions that it throws are
/// ignored.
///
/// **Using the store from the hook.** The hook may call the store, but must not close or destroy it. It must not call
/// the store for events that are delivered before `open()` returns, such as EventKind::opened. If it calls the store
/// for an event that is delivered during `close()`, the call fails with Errc::closed.
///
/// **Transactions.** While a thread is in a transaction on any monitored store, it runs no hooks. Its events are
/// deferred until the attempt ends, unless another thread delivers them first. A deferred event is dropped if its store
/// is closed in the meantime. Do not hand a threads::One store to another thread until the attempt has ended.
///
/// @tparam S A Store. A ring records RingMetrics, and cannot have a hook.
/// @tparam Hook A function object that takes a `const Event&`, such as a `std::function`. By default there is no hook.
template <class S, class Hook = detail::NoHook>
using Monitored = typename detail::MonitoredStore<S, Hook>::type;

/// Returns the metrics that a Monitored store or a Database has collected since it was opened.
///
/// A secondary starts counting anew whenever refresh() replaces its state.
///
/// @throws Exception With Errc::closed if the store is closed; with Errc::invalid_option if a Database was opened
///     without DatabaseOptions::metrics; with Errc::invalid_argument if it wraps a store that is not Monitored.
template <class S>
[[nodiscard]] Metrics metrics_of(const S& store) {
    using Backend = detail::BackendIn<S>;
    static_assert(ext::Provides<Backend, ext::Trait::monitored> || ext::Provides<Backend, ext::Trait::type_erased>,
                  "kvilt: this store does not collect metrics. Declare it as kvilt::Monitored<S>, or call stats(), "
                  "which every store has.");
    detail::BackendAccess::check(store).value();
    Metrics metrics;
    if constexpr (ext::Provides<Backend, ext::Trait::monitored> || ext::Provides<Backend, ext::Trait::type_erased>)
        detail::maintenance_of(detail::BackendAccess::backend(store)).read_metrics(metrics).value();
    return metrics;
}

/// Returns the metrics that a Monitored ring has collected since it was opened, and the state of its nodes.
///
/// Costs one call each of ClusterAdmin::nodes() and ClusterAdmin::health(), and like them works while a disk hangs.
///
/// @throws Exception With Errc::closed if the store is closed.
template <class M, class L, class T, class P, class R, class C>
    requires(R::kind != ReplicationKind::none)
[[nodiscard]] RingMetrics metrics_of(const Store<detail::MonitoredMemTable<M, detail::NoHook>, L, T, P, R, C>& store) {
    auto& ring = const_cast<std::remove_cvref_t<decltype(store)>&>(store); // only to reach const members of cluster()
    const auto admin = ring.cluster();
    const auto& monitor = detail::BackendAccess::backend(ring).nodes().monitor();
    RingMetrics metrics{.nodes = admin.nodes(),
                        .problems = admin.health(),
                        .hints_delivered = monitor.read(detail::ring::Repaired::hints),
                        .repaired_cells = monitor.read(detail::ring::Repaired::cells),
                        .repair_bytes = monitor.read(detail::ring::Repaired::bytes),
                        .rebuilds = monitor.read(detail::ring::Repaired::nodes)};
    monitor.read_into(metrics);
    return metrics;
}

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
