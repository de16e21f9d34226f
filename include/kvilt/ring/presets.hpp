// Store aliases modeled on well-known replicated systems.
// See docs/reference/presets.md. They map no files, so that a slow or failing disk affects only its own node.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/conflict/overwrite.hpp>
#include <kvilt/log/written.hpp>
#include <kvilt/partition/redis_slots.hpp>
#include <kvilt/partition/ring.hpp>
#include <kvilt/partition/scatter_gather.hpp>
#include <kvilt/partition/slots.hpp>
#include <kvilt/ring.hpp>
#include <kvilt/table/filter_bloom.hpp>
#include <kvilt/table/lsm.hpp>

namespace kvilt::inline KVILT_ABI::presets {

/// A highly available store modeled on Amazon's Dynamo (DeCandia et al., 2007).
///
/// It uses consistent hashing with virtual nodes and a sloppy quorum with hinted handoff, so it accepts writes as long
/// as any two nodes are reachable. Vector clocks preserve concurrent writes as siblings.
using Dynamo = Store<memtable::Art<threads::Many>, log::Written, table::Lsm<reads::Cached>, partition::Ring<128>,
                     replication::Quorum<3, 2, 2, QuorumMode::sloppy>, conflict::VectorClock<>>;

/// A store modeled on Apache Cassandra, for tables with a partition key and clustering keys.
///
/// It uses 16 tokens per node, size-tiered compaction and last-write-wins conflict resolution. Requests wait for one of
/// the three replicas unless they specify a stronger consistency level.
using Cassandra =
    Store<memtable::Art<threads::Many>, log::Written, table::Lsm<compaction::Tiered, filter::Bloom<10>, reads::Cached>,
          partition::ScatterGather<partition::Ring<16>>, replication::Quorum<3, 1, 1>, conflict::LastWriteWins<>>;

/// A store modeled on Amazon DynamoDB, for tables with a partition key and sort keys.
///
/// Each key has three replicas, one of which is the leader that orders its writes. Reads are strongly consistent by
/// default. For an eventually consistent read from a single replica, use `level::one`.
///
/// It has conditional writes, and batches, transactions and local secondary indexes within one partition key.
using DynamoDb =
    Store<memtable::Art<threads::Many>, log::Written, table::Lsm<compaction::Leveled, filter::Bloom<10>, reads::Cached>,
          partition::Slots<>, replication::LeaderFollower<3>, conflict::Overwrite>;

/// A Database on three disks, which survives the loss of any one of them. Open it with open_mirrored().
///
/// All keys form one replica group, so its leader can order and validate every commit. The store therefore has
/// transactions, snapshots, indexes and migrations, and converts to a Database; see cluster_of(). It has no change
/// feed, checkpoints or bulk loads.
///
/// As in Database, an acknowledged write survives a process crash, and a synced write survives power loss together with
/// all earlier ones. Either is on at least two disks. To sync every write, set `.log = {.sync = Sync::every_write}`.
using Mirrored =
    Store<memtable::Art<threads::Many>, log::Written, table::Lsm<compaction::Leveled, filter::Bloom<10>, reads::Cached>,
          partition::Single, unsafe::volatile_replicas<replication::LeaderFollower<3>>, conflict::Overwrite>;

/// A store modeled on Riak, with 64 fixed partitions, a sloppy quorum and dotted version vectors. Like Riak's Bitcask
/// backend, it uses a log with an in-memory index instead of SSTables.
using Riak = Store<memtable::Art<threads::Many>, log::Written, table::None, partition::Slots<64>,
                   replication::Quorum<3, 2, 2, QuorumMode::sloppy>, conflict::VectorClock<>>;

/// A store modeled on Redis Cluster, with CRC-16 hash slots and hash tags.
///
/// Each slot has a leader and one asynchronous follower, so a failover can lose the most recent writes.
using RedisCluster = Store<memtable::Art<threads::Many>, log::Written, table::None, partition::RedisSlots,
                           replication::LeaderFollower<2, Ack::async>, conflict::Overwrite>;

} // namespace kvilt::inline KVILT_ABI::presets

namespace kvilt::inline KVILT_ABI {

/// Returns the ClusterAdmin of the ring that was moved into `database`, to read its health() or replace() a disk.
///
/// The handle has the same lifetime and thread safety as one from `Store::cluster()`.
///
/// @tparam S The type of the ring. It does not matter whether the ring was declared as Monitored.
/// @retval Errc::invalid_argument The database holds another kind of store.
/// @retval Errc::closed The database is closed.
template <class S = presets::Mirrored, class Erased>
    requires ext::Provides<detail::BackendIn<Erased>, ext::Trait::type_erased>
[[nodiscard]] Result<decltype(std::declval<S&>().cluster())> cluster_of(Erased& database) {
    using Cluster = detail::BackendIn<S>;
    KVILT_TRY(detail::BackendAccess::check(database));
    detail::BackendRef<Cluster> ring;
    if (!detail::BackendAccess::backend(database).owner().share_ring(detail::type_identity_text<Cluster>(), &ring)) {
        KVILT_TRY(detail::BackendAccess::check(database));
        return failure(Errc::invalid_argument, "administer ring",
                       "the database does not hold a ring of this type: if it holds another ring, pass that type, as "
                       "in cluster_of<MyRing>(db)");
    }
    return ClusterAdmin<typename Cluster::Ring>(std::move(ring));
}

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
