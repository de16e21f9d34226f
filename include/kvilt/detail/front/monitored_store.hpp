// Gives a Store a monitor, through its memtable policy. Include <kvilt/monitoring.hpp> rather than this file.
// docs/decisions/0037-make-monitoring-part-of-the-stores-type.md
#pragma once

#include <kvilt/detail/core/callbacks/stored_callback.hpp>
#include <kvilt/detail/engine/monitor/monitored_backend.hpp>
#include <kvilt/detail/front/composed_backend.hpp>
#include <kvilt/detail/txn/transaction_backend.hpp>

#include <utility>

namespace kvilt::inline KVILT_ABI::detail {

// A memtable policy that enables monitoring. It is otherwise identical to `MemTable`, including on disk.
template <MemTablePolicy MemTable, class Hook>
struct MonitoredMemTable : MemTable {
    using EventHook = Hook;
};
template <class MemTable, class Hook>
struct UnmonitoredMemTable<MonitoredMemTable<MemTable, Hook>> {
    using type = MemTable;
};

// The hook type of a store that is monitored only if it is opened with a hook or with {.metrics = true}.
struct OptionalHook : StoredCallback<const Event&> {
    using StoredCallback::StoredCallback;
    static constexpr bool is_optional = true;

    OptionalHook() = default;
    OptionalHook(StoredCallback hook) : StoredCallback(std::move(hook)) {} // NOLINT: meant to be implicit
};

template <engine::Monitored P, class Backend>
struct MonitoredBackendOf<P, Backend> {
    using type = engine::MonitoredBackend<Backend>;
};

// Times each transaction attempt from its start to the end of its commit. Calls to the hook are deferred until the
// attempt ends. If the hook ran during the attempt, its writes would be rejected or would block on the transaction's
// locks.
template <class Local>
struct TransactionMonitor<engine::MonitoredBackend<Local>> {
    using Backend = engine::MonitoredBackend<Local>;
    using Unmonitored = Local;

    explicit TransactionMonitor(Backend& backend) : backend_(backend), span_(backend, StoreCall::transaction) {}
    static Local& unmonitored(Backend& backend) noexcept { return backend.unmonitored(); }
    Result<bool> reported(Result<bool> committed) const { return backend_.reported(std::move(committed)); }

private:
    Backend& backend_;
    typename Backend::Span span_;
};

} // namespace kvilt::inline KVILT_ABI::detail
