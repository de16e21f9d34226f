// Replicated stores: include this header in addition to <kvilt/kvilt.hpp> or <kvilt/store.hpp>.
// docs/policies/replication.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/conflict/last_write_wins.hpp>
#include <kvilt/conflict/vector_clock.hpp>
#include <kvilt/conflict/version.hpp>
#include <kvilt/detail/admin/backup_nodes.hpp>
#include <kvilt/detail/engine/live_files.hpp>
#include <kvilt/detail/ring/cluster.hpp>
#include <kvilt/detail/ring/leader/leader_order.hpp>
#include <kvilt/monitoring/metrics.hpp>
#include <kvilt/replication/leader_follower.hpp>
#include <kvilt/replication/quorum.hpp>
#include <kvilt/ring/admin.hpp>
#include <kvilt/ring/client.hpp>
#include <kvilt/store.hpp>

namespace kvilt::inline KVILT_ABI::detail {

// A replicated store forwards its calls to a cluster of nodes.
template <class MemTable, class Log, class Table, class Partition, class Replication, class Conflict>
    requires(Replication::kind != ReplicationKind::none)
struct ComposedBackend<MemTable, Log, Table, Partition, Replication, Conflict> {
    using EnginePolicies = engine::EnginePolicies<typename UnmonitoredMemTable<MemTable>::type, Log, Table,
                                                  ring::StoredConflictPolicy<Conflict, Replication>>;
    using Ring = ring::RingParts<EnginePolicies, Partition, Replication>;
    using type = ring::Cluster<Ring>;
    using Options = RingPutOptions<typename EnginePolicies::Conflict>;
    using Put = Result<WriteSummary>;
};

} // namespace kvilt::inline KVILT_ABI::detail

#include <kvilt/detail/core/restore_macros.def>
