// Store types that, together with ../stores.hpp, cover all pairs of policies. The random history runs on every row.
// Other whole-store tests pick from these types to avoid compiling additional engines.
//
//   memtable  log       threads  SSTables                        partition     type
//   Art       None      One      -                               Single        ArtInMemory
//   Art       Mapped    One      Lazy, Locator                   all three     Tree, RangeShards<Tree>, RingOfTrees
//   Art       Written   One      Leveled, Bloom                  Single        Levels
//   Art       Buffered  Many     Tiered, Locator, Lz4, Cached    Range         in history_art_test.cpp
//   Hash      None      One      Tiered, no filter               Single        in history_hash_test.cpp
//   Hash      Mapped    One      -                               Single        MappedHashLog
//   Hash      Written   Many     -                               Range         RangeShards<SharedHashLog>
//   Hash      Buffered  Many     Leveled, Bloom, Zstd, Cached    hashed        ZstdShards
//   SkipList  None      Many     -                               Range         RangeShards<SharedInMemory>
//                                                                hashed        SlotsInMemory
//   SkipList  Mapped    One      Lazy, no filter, Cached         Single        in history_skip_list_test.cpp
//   SkipList  Written   One      -                               hashed        HashedLogs
//   SkipList  Buffered  One      -                               Single        BufferedLog
#pragma once

#include <kvilt/kvilt.hpp>
#include <kvilt/presets.hpp>
#if __has_include(<zstd.h>)
#include <kvilt/table/compression_zstd.hpp>
#endif

#include "../stores.hpp"

namespace kvilt::test_stores {

using Levels = Store<memtable::Art<>, log::Written, table::Lsm<compaction::Leveled, filter::Bloom<10>, reads::Mapped>>;
using RingOfTrees = Partitioned<Tree, partition::ScatterGather<partition::Ring<>>>::type;
using SlotsInMemory = Partitioned<SharedInMemory, partition::ScatterGather<partition::Slots<>>>::type;
using MappedHashLog = Store<memtable::Hash<>, log::Mapped>;
using HashedLogs = Store<memtable::SkipList<>, log::Written, table::None, partition::HashMod>;

#if __has_include(<zstd.h>)
using ZstdShards =
    Store<memtable::Hash<threads::Many>, log::Buffered,
          table::Lsm<compaction::Leveled, filter::Bloom<10>, compression::Zstd, reads::Cached>, partition::HashMod>;
#endif

// With TTLs: no key order, and every append is a system call, which can fail.
using ExpiringHashLog = assemble<memtable::Hash<>, log::Written, conflict::Expiring>;

} // namespace kvilt::test_stores
