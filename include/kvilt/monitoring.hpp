// Monitoring: include this header in addition to <kvilt/kvilt.hpp> or <kvilt/store.hpp>. If Plain is a type of store:
//   using Ledger = kvilt::Monitored<Plain>;          has latencies, waits and errors: kvilt::metrics_of(ledger)
//   using Ledger = kvilt::Monitored<Plain, Hook>;    also reports events, such as flushes and stalls
// docs/guides/monitoring.md
#pragma once

#include <kvilt/detail/engine/monitor/monitored_backend.hpp>
#include <kvilt/detail/front/backend_access.hpp>
#include <kvilt/detail/txn/transaction_backend.hpp>
#include <kvilt/store.hpp>

namespace kvilt {

namespace detail {

// A memtable policy that lets the engines of its store have a monitor. All else is as with `MemTable`, also on disk.
template <MemTablePolicy MemTable, class Hook>
struct MonitoredMemTable : MemTable {
    using EventHook = Hook;
};

template <class S, class Hook>
struct MonitoredStore;
template <class M, class L, class T, class P, class R, class C, class Hook>
struct MonitoredStore<Store<M, L, T, P, R, C>, Hook> {
    static_assert(
        R::kind == ReplicationKind::none,
        "kvilt: a store with replicas has no monitor. Use cluster().nodes(), which has the state of each node.");
    using type = Store<MonitoredMemTable<M, Hook>, L, T, P, R, C>;
};

template <engine::Monitored P, class Backend>
struct MonitoredBackendOf<P, Backend> {
    using type = cluster::MonitoredBackend<Backend>;
};

} // namespace detail

// The same store, which measures its calls and calls `hook(const Event&)` for each event. It opens the same files.
//
// Give the hook as an option, {.on_event = hook}, unless its type has a default. It may be a std::function. The store
// calls it from the thread in which something happened, at the end of a call or of background work. It never calls it
// twice at a time, and holds no lock meanwhile. So the hook may use the store, except for events that come
// before open() has returned, such as `opened`. While it runs, that thread does nothing else; a slow hook loses events
// (Metrics::lost_events). It must not close or destroy the store. For the events that close() delivers,
// its calls of the store fail with Errc::closed. What it throws is ignored.
//
// During a transaction of any monitored store, the thread's events wait until the attempt ends. They are dropped if
// their store is closed before. Until then, do not hand a store with threads::One to another thread.
template <class S, class Hook = detail::NoHook>
using Monitored = typename detail::MonitoredStore<S, Hook>::type;

// Returns what the monitor has measured since the store was opened. Throws kvilt::Exception after close().
template <class S>
[[nodiscard]] Metrics metrics_of(const S& store) {
    static_assert(
        Provides<std::remove_cvref_t<decltype(detail::BackendAccess::backend(store))>, Capability::monitored>,
        "kvilt: this store measures nothing. Let its type be kvilt::Monitored<S>, or call stats(), which every store "
        "has.");
    detail::BackendAccess::check(store).value();
    return detail::BackendAccess::backend(store).metrics();
}

// The monitor measures each attempt of a transaction as a whole, from its beginning to the end of its commit. The hook
// runs after the attempt: inside it, its writes would be refused or wait for the locks of the transaction.
template <class Local>
struct detail::TransactionMonitor<cluster::MonitoredBackend<Local>> {
    using Backend = cluster::MonitoredBackend<Local>;
    using Unmonitored = Local;

    explicit TransactionMonitor(Backend& backend) : backend_(backend), span_(backend, StoreCall::transaction) {}
    static Local& unmonitored(Backend& backend) noexcept { return backend.unmonitored(); }
    Result<bool> reported(Result<bool> committed) const { return backend_.reported(std::move(committed)); }

private:
    detail::HookDeferral deferral_{}; // ends last
    Backend& backend_;
    typename Backend::Span span_;
};

} // namespace kvilt
