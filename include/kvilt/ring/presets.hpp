// Well-known replicated designs as names of stores. docs/reference/presets.md
#pragma once

#include <kvilt/conflict/overwrite.hpp>
#include <kvilt/log/mapped.hpp>
#include <kvilt/partition/redis_slots.hpp>
#include <kvilt/partition/ring.hpp>
#include <kvilt/partition/scatter_gather.hpp>
#include <kvilt/partition/slots.hpp>
#include <kvilt/ring.hpp>
#include <kvilt/table/filter_bloom.hpp>
#include <kvilt/table/lsm.hpp>

namespace kvilt::presets {

// Always writable: a sloppy quorum on a ring of virtual nodes, hints for nodes that are down, siblings by vector
// clocks.
using Dynamo = Store<memtable::Art<threads::Many>, log::Mapped, table::Lsm<>, partition::Ring<128>,
                     replication::Quorum<3, 2, 2, Mode::sloppy>, conflict::VectorClock<>>;

// For tables with a partition key and clustering keys. Each request chooses its consistency level; the last write wins.
// 16 tokens per node, size-tiered compaction.
using Cassandra =
    Store<memtable::Art<threads::Many>, log::Mapped, table::Lsm<compaction::Tiered, filter::Bloom<10>>,
          partition::ScatterGather<partition::Ring<16>>, replication::Quorum<3, 1, 1>, conflict::LastWriteWins<>>;

// For tables with a partition key and sort keys: three copies, of which a leader orders the writes. Reads see every
// write before them, or ask one copy with orders.at(level::one).
using DynamoDb = Store<memtable::Art<threads::Many>, log::Mapped, table::Lsm<compaction::Leveled, filter::Bloom<10>>,
                       partition::Slots<>, replication::LeaderFollower<3>, conflict::Overwrite>;

// 64 fixed partitions; siblings by dotted version vectors.
using Riak = Store<memtable::Art<threads::Many>, log::Mapped, table::None, partition::Slots<64>,
                   replication::Quorum<3, 2, 2, Mode::sloppy>, conflict::VectorClock<>>;

// Hash slots by CRC-16, with hash tags. Each has a leader and one follower, which may lack the last writes when it
// takes over.
using RedisCluster = Store<memtable::Art<threads::Many>, log::Mapped, table::None, partition::RedisSlots,
                           replication::LeaderFollower<2, Ack::async>, conflict::Overwrite>;

} // namespace kvilt::presets
