// Well-known designs as names of stores. docs/guides/choosing_policies.md
#pragma once

#include <kvilt/log/mapped.hpp>
#include <kvilt/memtable/cache.hpp>
#include <kvilt/memtable/hash.hpp>
#include <kvilt/partition/hash_mod.hpp>
#include <kvilt/store.hpp>
#include <kvilt/table/filter_bloom.hpp>
#include <kvilt/table/lsm.hpp>

namespace kvilt::presets {

// `MemTable`, but full at `entries` keys, unless its options say otherwise.
template <MemTablePolicy MemTable, std::size_t entries>
struct FrozenAt : MemTable {
    struct Options {
        std::size_t bytes_max = 64_MiB;
        std::size_t entries_max = entries;

        operator memtable::Options() const noexcept { return {.bytes_max = bytes_max, .entries_max = entries_max}; }
    };
    static Result<void> validate(const Options& options) { return MemTable::validate(options); }
};

// The store that a course on storage engines builds: a log, a memtable of 1,000 entries, and sorted tables with Bloom
// filters. The number of entries is an option: SimpleKv::open("course", {.memtable = {.entries_max = 3}}).
using SimpleKv = Store<FrozenAt<memtable::Art<>, 1000>, log::Mapped, table::Lsm<filter::Bloom<10>>>;

// A hash table in memory of limited size, which evicts entries that were not used recently.
using Memcached = Store<memtable::Cache<>>;

// An index in memory over a log on disk. The log is cleaned of old records.
using Bitcask = Store<memtable::Hash<>, log::Mapped>;

// A log and a memtable in front of sorted tables in levels.
using LevelDb = Store<memtable::Art<threads::Many>, log::Mapped, table::Lsm<compaction::Leveled, filter::Bloom<10>>>;

} // namespace kvilt::presets
