// The local store types that tests share. Each new combination of memtable, log, table and conflict policy is a new
// engine, which takes about five seconds to compile in every translation unit that uses it. Pick a type from this list
// unless the test is about the difference. See
// docs/decisions/0064-offer-optional-separate-compilation-of-cold-functions.md.
#pragma once

#include <kvilt/log/buffered.hpp>
#include <kvilt/log/mapped.hpp>
#include <kvilt/log/with_history.hpp>
#include <kvilt/log/written.hpp>
#include <kvilt/memtable/hash.hpp>
#include <kvilt/memtable/skip_list.hpp>
#include <kvilt/partition/hash_mod.hpp>
#include <kvilt/partition/range.hpp>
#include <kvilt/partition/scatter_gather.hpp>
#include <kvilt/store.hpp>
#include <kvilt/table/filter_bloom.hpp>
#include <kvilt/table/lsm.hpp>

// "Shared" in a name means threads::Many.
namespace kvilt::test_stores {

// ---- In memory.

// The default of every slot.
using ArtInMemory = Store<>;
// No key order.
using HashInMemory = Store<memtable::Hash<>>;
// Concurrent access without files, and the ordered memtable that is not a radix tree.
using SharedInMemory = Store<memtable::SkipList<threads::Many>>;
// Writers sweep expired values.
using ExpiringInMemory = assemble<conflict::Expiring>;

// ---- A log that is cleaned, and no SSTables.

// Ordered keys; values are read from the mapping.
using ArtLog = Store<memtable::Art<>, log::Mapped>;
// No key order; every append is a system call, which can fail.
using HashLog = Store<memtable::Hash<>, log::Written>;
// A background thread cleans the log.
using SharedHashLog = Store<memtable::Hash<threads::Many>, log::Written>;
// Appends wait in a buffer, which a killed process loses.
using BufferedLog = Store<memtable::SkipList<>, log::Buffered>;
// Log cleaning drops expired values.
using SharedExpiringLog = assemble<memtable::Art<threads::Many>, log::Mapped, conflict::Expiring>;

// ---- LSM trees.

// The usual store on disk; the writer flushes and compacts.
using Tree = Store<memtable::Art<>, log::Mapped, table::Lsm<>>;
// Background threads flush and compact.
using SharedTree = Store<memtable::Art<threads::Many>, log::Mapped, table::Lsm<>>;
// Like SharedTree, but every append is a system call, which can fail or block.
using SharedWrittenTree = Store<memtable::Art<threads::Many>, log::Written, table::Lsm<>>;
// Only a flush makes writes durable.
using UnloggedTree = Store<memtable::Art<>, log::None, table::Lsm<>>;
// Reads its files in place.
using MappedTree = Store<memtable::Art<>, log::Mapped, table::Lsm<reads::Mapped>>;
// A flush sorts the memtable. Also has the log, the compaction and the filter that no other tree here has.
using HashTree =
    Store<memtable::Hash<>, log::Buffered, table::Lsm<compaction::Leveled, filter::Bloom<10>, reads::Mapped>>;
// Compactions drop expired values, and reads go through the block cache.
using ExpiringTree = assemble<memtable::Art<>, log::Mapped, table::Lsm<reads::Cached>, conflict::Expiring>;
// Every capability at once, including the change feed.
using SharedFeedTree =
    assemble<memtable::Art<threads::Many>, log::WithHistory<log::Mapped>, table::Lsm<>, conflict::Expiring>;

// ---- Shards. They reuse the engine of `S`, but the front end is compiled again.

template <class S, class Partition>
struct Partitioned;
template <class MemTable, class Log, class Table, class Replication, class Conflict, class Partition>
struct Partitioned<Store<MemTable, Log, Table, partition::Single, Replication, Conflict>, Partition> {
    using type = Store<MemTable, Log, Table, Partition, Replication, Conflict>;
};

// Shards by hash, without scans.
template <class S>
using HashShards = typename Partitioned<S, partition::HashMod>::type;
// Shards by hash, with scans that merge all shards.
template <class S>
using MergedShards = typename Partitioned<S, partition::ScatterGather<partition::HashMod>>::type;
// Shards by key range.
template <class S>
using RangeShards = typename Partitioned<S, partition::Range>::type;

} // namespace kvilt::test_stores
