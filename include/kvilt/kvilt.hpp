// Includes everything that a typical embedded store needs: Store and its policies, Database, maps, tables, transactions
// and TTLs. For shorter compile times, include only the headers of the policies and features that you use.
//
// Features that are expensive to compile or depend on another library have their own headers, such as <kvilt/ring.hpp>
// for replication, <kvilt/monitoring.hpp>, <kvilt/backup.hpp> and <kvilt/table/compression_lz4.hpp>.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/codec/key_codec.hpp>
#include <kvilt/codec/key_range.hpp>
#include <kvilt/codec/value_codec.hpp>
#include <kvilt/compose/describe.hpp>
#include <kvilt/conflict/last_write_wins.hpp>
#include <kvilt/conflict/vector_clock.hpp>
#include <kvilt/conflict/version.hpp>
#include <kvilt/database.hpp>
#include <kvilt/log/buffered.hpp>
#include <kvilt/log/mapped.hpp>
#include <kvilt/log/written.hpp>
#include <kvilt/map.hpp>
#include <kvilt/memtable/cache.hpp>
#include <kvilt/memtable/hash.hpp>
#include <kvilt/memtable/skip_list.hpp>
#include <kvilt/partition/hash_mod.hpp>
#include <kvilt/partition/range.hpp>
#include <kvilt/partition/redis_slots.hpp>
#include <kvilt/partition/ring.hpp>
#include <kvilt/partition/scatter_gather.hpp>
#include <kvilt/partition/slots.hpp>
#include <kvilt/presets.hpp>
#include <kvilt/replication/leader_follower.hpp>
#include <kvilt/replication/quorum.hpp>
#include <kvilt/store.hpp>
#include <kvilt/table.hpp>
#include <kvilt/table/filter_bloom.hpp>
#include <kvilt/table/filter_none.hpp>
#include <kvilt/table/lsm.hpp>
#include <kvilt/transaction.hpp>
#include <kvilt/version.hpp>

#include <kvilt/detail/core/restore_macros.def>
