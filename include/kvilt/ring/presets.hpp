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

namespace kvilt::presets {

/// A highly available store modeled on Amazon's Dynamo (DeCandia et al., 2007).
///
/// It uses consistent hashing with virtual nodes and a sloppy quorum with hinted handoff, so it accepts writes as long
/// as any two nodes are reachable. Vector clocks preserve concurrent writes as siblings.
using Dynamo = Store<memtable::Art<threads::Many>, log::Written, table::Lsm<reads::Cached>, partition::Ring<128>,
                     replication::Quorum<3, 2, 2, Mode::sloppy>, conflict::VectorClock<>>;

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
using DynamoDb =
    Store<memtable::Art<threads::Many>, log::Written, table::Lsm<compaction::Leveled, filter::Bloom<10>, reads::Cached>,
          partition::Slots<>, replication::LeaderFollower<3>, conflict::Overwrite>;

/// A store modeled on Riak, with 64 fixed partitions, a sloppy quorum and dotted version vectors. Like Riak's Bitcask
/// backend, it uses a log with an in-memory index instead of SSTables.
using Riak = Store<memtable::Art<threads::Many>, log::Written, table::None, partition::Slots<64>,
                   replication::Quorum<3, 2, 2, Mode::sloppy>, conflict::VectorClock<>>;

/// A store modeled on Redis Cluster, with CRC-16 hash slots and hash tags.
///
/// Each slot has a leader and one asynchronous follower, so a failover can lose the most recent writes.
using RedisCluster = Store<memtable::Art<threads::Many>, log::Written, table::None, partition::RedisSlots,
                           replication::LeaderFollower<2, Ack::async>, conflict::Overwrite>;

} // namespace kvilt::presets

#include <kvilt/detail/core/restore_macros.def>
