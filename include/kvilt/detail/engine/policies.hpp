// The four policies that an engine is made of, and their options.
#pragma once

#include <kvilt/conflict/concept.hpp>
#include <kvilt/core/write_options.hpp>
#include <kvilt/detail/engine/monitor_of.hpp>
#include <kvilt/log/concept.hpp>
#include <kvilt/memtable/concept.hpp>
#include <kvilt/table/concept.hpp>

#include <algorithm>
#include <atomic>
#include <concepts>
#include <memory>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace kvilt::engine {

// The conflict policy of a replica as its engine sees it: records have stamps, which the engine stores but never reads.
struct OpaqueStamps {
    static constexpr Capabilities provides{};
    static constexpr std::size_t stamp_bytes = 1; // only compared with 0
};

template <MemTablePolicy MemTable_, LogPolicy Log_, TablePolicy Table_, class Conflict_>
    requires(ConflictPolicy<Conflict_> || std::same_as<Conflict_, OpaqueStamps>)
struct EnginePolicies {
    using MemTable = MemTable_;
    using LogKind = Log_;
    using Table = Table_;
    using Conflict = Conflict_;
    using Threads = typename MemTable::Threads;
    using Index = typename MemTable::Index;
    using Log = typename LogKind::template Log<Threads>;
    // The policies of the engine of a ring node. Rings that differ only in their conflict policy share its code.
    using Storage = std::conditional_t<Conflict::stamp_bytes == 0, EnginePolicies,
                                       EnginePolicies<MemTable, LogKind, Table, OpaqueStamps>>;

    static constexpr bool ordered = MemTable::provides.has(Capability::ordered_keys);
    static constexpr bool evicting = MemTable::provides.has(Capability::evicting);
    static constexpr bool durable = LogKind::provides.has(Capability::durable);
    static constexpr bool tables = Table::present;
    static constexpr bool on_disk = durable || tables; // the store has a directory
    static constexpr bool erases_ranges = tables || (ordered && !evicting);
    // Whether the engine looks at deadlines. On replicas their nodes do.
    static constexpr bool expires = Conflict::provides.has(Capability::expires) && Conflict::stamp_bytes == 0;

    // What these policies provide, and the operations of an engine or router that is made of them.
    static constexpr Capabilities provides =
        MemTable::provides | LogKind::provides | Table::provides |
        (Conflict::provides - Capabilities{Capability::expires}) | Capabilities{Capability::leader,
                                                                                Capability::linearizable,
                                                                                Capability::reads_see_writes,
                                                                                Capability::conditional_writes,
                                                                                Capability::fences,
                                                                                Capability::batches,
                                                                                Capability::conditional_batches,
                                                                                Capability::embedded} |
        Capabilities{Capability::expires, Capability::deadlines}.when(expires) |
        Capabilities{Capability::range_erase}.when(erases_ranges) |
        Capabilities{Capability::transactions}.when(MemTable::provides.has(Capability::snapshots) && !evicting) |
        Capabilities{Capability::files, Capability::checkpoints}.when(on_disk);
};

template <ThreadsTag Threads>
class ExpiryClock; // detail/engine/expiry/expiry_clock.hpp

// Of an engine whose records may expire.
template <class P>
struct ExpiryOptions {
    typename P::Conflict::Options chosen{};
    std::shared_ptr<ExpiryClock<typename P::Threads>> clock{}; // shared by all engines of a store
};

// The number of ReserveAccess objects of a ring. Its engines share it.
using ReserveUsers = std::atomic<unsigned>;

template <class P>
struct EngineOptions {
    typename P::MemTable::Options memtable{};
    typename P::LogKind::Options log{};
    typename P::Table::Options table{};
    std::size_t memory_bytes_max = 0; // 0: each part has its own limit
    bool read_only = false;
    bool create = true;
    std::uint64_t lock_wait_us = 0;
    // Slot and format of each policy that stores something on disk. Opening compares them with those of the store.
    std::vector<std::pair<std::string, std::string>> formats{};
    [[no_unique_address]] std::conditional_t<P::expires, ExpiryOptions<P>, NoOptions> expiry{};
    [[no_unique_address]] typename MonitorOf<P>::Options monitor{};
    // For ring nodes with SSTables and a WAL: see Writer::prepare_in_reserve(). Null: the engine keeps no reserve.
    std::shared_ptr<const ReserveUsers> reserve_users{};
};

template <class P>
class Engine;

// The engine of a ring node with policies P, and its options.
template <class P>
using EngineOf = Engine<typename P::Storage>;
template <class P>
using OptionsOf = EngineOptions<typename P::Storage>;

inline constexpr std::size_t memory_bytes_least = 1_MiB;

// Divides `memory_bytes_max` among the parts, if they would take more by themselves. With tables, a quarter is for the
// block cache. There are up to three memtables, and one that is flushed but not free yet. Each takes `bytes_max`,
// including its index, and half as much in segments that are not full. Spare segments take as much as one memtable, and
// files that wait to be removed half as much. Together these are seven and a half twelfths; the rest is for what is
// freed late. Without tables, the cleaner keeps to the budget, and segments on disk are smaller.
template <class P>
Result<void> apply_budget(EngineOptions<P>& options) {
    const std::size_t budget = options.memory_bytes_max;
    if (budget == 0) return {};
    if (budget < memory_bytes_least)
        return failure(Errc::invalid_option, "open",
                       "memory_bytes_max is " + std::to_string(budget) + ", at least 1 MiB is needed for each shard");
    if constexpr (P::tables) {
        options.memtable.bytes_max = std::min(options.memtable.bytes_max, budget / 12);
        options.table.cache_bytes_max = std::min(options.table.cache_bytes_max, budget / 4);
        if constexpr (requires { options.log.spare_bytes_max; })
            options.log.spare_bytes_max = std::min(options.log.spare_bytes_max, options.memtable.bytes_max);
    }
    if constexpr (!P::tables && P::durable && requires { options.log.segment_bytes_min; })
        options.log.segment_bytes_min = std::min(options.log.segment_bytes_min, std::max(16_KiB, budget / 1024));
    if constexpr (P::evicting) options.memtable.bytes_max = std::min(options.memtable.bytes_max, budget);
    return {};
}

// The options of each of `shards` engines that share the budget of a store.
template <class P>
EngineOptions<P> options_per_shard(EngineOptions<P> options, std::size_t shards) {
    const std::size_t budget = options.memory_bytes_max;
    if (budget != 0) options.memory_bytes_max = std::max<std::size_t>(budget / shards, 1); // 0 would mean no limit
    return options;
}

using kvilt::WriteOptions;

} // namespace kvilt::engine
