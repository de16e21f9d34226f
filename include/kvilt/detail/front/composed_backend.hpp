// Selects a Store's backend: an engine, or a router over shards. <kvilt/ring.hpp> adds replicated clusters.
#pragma once

#include <kvilt/detail/engine/write/optimistic_commit.hpp>
#include <kvilt/detail/shards/router.hpp>
#include <kvilt/detail/txn/transaction_backend.hpp>
#include <kvilt/replication/concept.hpp>

#include <optional>
#include <string_view>
#include <type_traits>

namespace kvilt::inline KVILT_ABI::detail {

template <ReplicationKind kind>
struct ReplicationNeedsRingHeader {
    static_assert(kind == ReplicationKind::none,
                  "kvilt: a replicated store needs an additional header: #include <kvilt/ring.hpp>");
};

template <class MemTable, class Log, class Table, class Partition, class Replication, class Conflict>
struct ComposedBackend : ReplicationNeedsRingHeader<Replication::kind> {
    using EnginePolicies = engine::EnginePolicies<MemTable, Log, Table, Conflict>;
    using type = std::conditional_t<Partition::provides.has(Capability::sharded),
                                    shards::Router<EnginePolicies, Partition>, engine::Engine<EnginePolicies>>;
    using Options = BasicWriteOptions<EnginePolicies::expires, false>;
    using Put = Result<void>;
};

// `Backend` itself, or its wrapper in a monitored store: see <kvilt/monitoring.hpp>.
template <class EnginePolicies, class Backend>
struct MonitoredBackendOf {
    using type = Backend;
};

// A ring monitors its requests rather than its engines, so monitoring does not change the type of its backend.
template <class MemTable>
struct UnmonitoredMemTable {
    using type = MemTable;
};

// Returns the options for each engine of a store with composition C.
template <class C, class EnginePolicies>
auto engine_options(const typename C::Options& options) {
    using Options = std::conditional_t<C::Replication::kind == ReplicationKind::none,
                                       engine::EngineOptions<EnginePolicies>, engine::OptionsOf<EnginePolicies>>;
    Options chosen{OpenOptions::of(options), options.memtable, options.log, options.table, options.memory_bytes_max};
    if constexpr (EnginePolicies::on_disk) {
        const auto add = [&](std::string_view slot, std::string_view format) {
            if (!format.empty()) chosen.formats.emplace_back(slot, format);
        };
        add("memtable", C::MemTable::format);
        add("log", C::Log::format);
        add("table", C::Table::format);
        add("partition", C::Partition::format);
        add("partition layout",
            typename C::Partition::Map(options.partition, C::Replication::replication_factor).layout());
        add("replication", C::Replication::format);
        add("conflict", EnginePolicies::Conflict::format);
    }
    if constexpr (engine::Monitored<EnginePolicies>) chosen.monitor = engine::MonitorOf<EnginePolicies>::make(options);
    if constexpr (EnginePolicies::expires) chosen.expiry.chosen = options.conflict;
    return chosen;
}

} // namespace kvilt::inline KVILT_ABI::detail
