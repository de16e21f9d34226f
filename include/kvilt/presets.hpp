// Aliases that reproduce the designs of well-known stores.
// docs/guides/choosing_policies.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/log/written.hpp>
#include <kvilt/memtable/cache.hpp>
#include <kvilt/memtable/hash.hpp>
#include <kvilt/partition/hash_mod.hpp>
#include <kvilt/store.hpp>
#include <kvilt/table/filter_bloom.hpp>
#include <kvilt/table/lsm.hpp>

namespace kvilt::inline KVILT_ABI::presets {

/// Adapts the `MemTable` policy so that, by default, a memtable is frozen and flushed when it holds `entries` keys.
template <detail::CheckedMemTable MemTable, std::size_t entries>
struct FrozenAt : MemTable {
    /// The memtable's size limits. It is full when it reaches either one.
    struct Options {
        /// The size limit in bytes. Raising it means fewer flushes, but more memory and a longer recovery.
        std::size_t bytes_max = 64_MiB;
        /// The maximum number of keys. Raising it has the same trade-off as raising `bytes_max`.
        std::size_t entries_max = entries;

        /// Converts to the options of the underlying policy.
        operator memtable::Options() const noexcept { return {.bytes_max = bytes_max, .entries_max = entries_max}; }
    };
    /// Checks `options` with the underlying policy.
    ///
    /// @retval Errc::invalid_option A limit is out of range.
    static Result<void> validate(const Options& options) { return MemTable::validate(options); }
};

/// The textbook LSM store: a write-ahead log, a memtable of 1,000 entries, and SSTables with Bloom filters.
///
/// The memtable size is an option: `SimpleKv::open("course", {.memtable = {.entries_max = 3}})`.
using SimpleKv = Store<FrozenAt<memtable::Art<>, 1000>, log::Written, table::Lsm<filter::Bloom<10>>>;

/// An in-memory hash table with a size limit that evicts entries that have not been used recently, like Memcached.
using Memcached = Store<memtable::Cache<>>;

/// An in-memory hash index over an append-only log, like Bitcask. Log cleaning reclaims the space of old records.
///
/// Unlike Bitcask, it also keeps the values in memory. With log::Mapped instead, the kernel can evict them.
using Bitcask = Store<memtable::Hash<>, log::Written>;

/// A thread-safe LSM store with a write-ahead log, leveled compaction and Bloom filters, like LevelDB.
using LevelDb = Store<memtable::Art<threads::Many>, log::Written, table::Lsm<compaction::Leveled, filter::Bloom<10>>>;

} // namespace kvilt::inline KVILT_ABI::presets

#include <kvilt/detail/core/restore_macros.def>
