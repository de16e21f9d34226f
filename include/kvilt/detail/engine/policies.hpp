// The four policies that configure an engine, and their options.
#pragma once

#include <kvilt/conflict/concept.hpp>
#include <kvilt/core/write_options.hpp>
#include <kvilt/detail/core/open_options.hpp>
#include <kvilt/detail/engine/monitor_of.hpp>
#include <kvilt/detail/engine/space/work_memory.hpp>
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

namespace kvilt::inline KVILT_ABI::detail::engine {

// The conflict policy that a replica's engine uses. Records carry stamps, of which the engine interprets only
// the deadline, and only in a ring with leaders: see ReplicaClock.
struct OpaqueStamps {
    using Options = NoOptions;
    static constexpr Capabilities provides{};
    static constexpr std::size_t stamp_bytes = 1; // only ever compared with 0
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
    using Log = LogOf<LogKind, Threads>;
    // The policies of a ring node's engine. Rings that differ only in their conflict policy share this instantiation.
    using Storage = std::conditional_t<Conflict::stamp_bytes == 0, EnginePolicies,
                                       EnginePolicies<MemTable, LogKind, Table, OpaqueStamps>>;

    static constexpr bool ordered = MemTable::provides.has(Capability::ordered_keys);
    static constexpr bool evicting = MemTable::provides.has(Capability::evicting);
    static constexpr bool durable = LogKind::provides.has(Capability::durable);
    static constexpr bool tables = Table::provides.has(Capability::sstables);
    static constexpr bool lsm = tables && BuiltInTable<Table>; // the SSTables have kvilt's own format and options
    static constexpr bool on_disk = durable || tables;         // the store has a directory
    static constexpr bool keeps_history = LogKind::Implementation::keeps_history; // if the store's feed is on
    static constexpr bool erases_ranges = tables || (ordered && !evicting);
    // True if the engine has TTLs and a clock of its own. A replica follows the clock of its ring instead.
    static constexpr bool expires = Conflict::provides.has(Capability::expires) && Conflict::stamp_bytes == 0;
    static constexpr bool is_replica = std::same_as<Conflict, OpaqueStamps>;
    static constexpr bool drops_expired = expires || is_replica;

    // The capabilities of the four policies, plus those that every engine or router built from them has.
    static constexpr Capabilities provides =
        provided_by<MemTable>() | LogKind::provides | Table::provides |
        (Conflict::provides - Capabilities{Capability::expires}) |
        Capabilities{Capability::leader,
                     Trait::total_order,
                     Capability::linearizable,
                     Capability::reads_see_writes,
                     Capability::conditional_writes,
                     Trait::schema_checks,
                     Capability::batches,
                     Trait::conditional_batches,
                     Trait::embedded} |
        Capabilities{Capability::expires, Trait::deadlines}.when(expires) |
        Capabilities{Capability::range_erase}.when(erases_ranges) |
        Capabilities{Capability::transactions}.when(MemTable::provides.has(Capability::snapshots) && !evicting) |
        Capabilities{Trait::files, Capability::checkpoints}.when(on_disk);
};

template <ThreadsTag Threads>
class ExpiryClock;  // detail/engine/expiry/expiry_clock.hpp
class ReplicaClock; // detail/engine/expiry/replica_clock.hpp

template <class P>
using ExpiryClockOf = std::conditional_t<P::is_replica, ReplicaClock, ExpiryClock<typename P::Threads>>;

// The extra options of an engine with TTLs.
template <class P>
struct ExpiryOptions {
    typename P::Conflict::Options chosen{};
    std::shared_ptr<ExpiryClockOf<P>> clock{}; // shared by all engines of a store
};

// State that the engines of a ring's nodes share if they are on the same device.
struct NodeDevice {
    std::atomic<std::size_t> engines{0};
    std::atomic<std::size_t> released_bytes{0}; // as in ShardGroup
};

// An engine's part in a limit on the active memtables of several engines; see ring::MemtableBudget.
class MemtableShare {
public:
    // Records the size of the active memtable, and returns whether it should be frozen early.
    virtual bool report(std::size_t bytes) noexcept = 0;

protected:
    ~MemtableShare() = default;
};

template <class P>
struct EngineOptions : OpenOptions {
    typename P::MemTable::Options memtable{};
    typename P::LogKind::Options log{};
    typename P::Table::Options table{};
    std::size_t memory_bytes_max = 0;   // 0 leaves each component with its own limit
    std::size_t memtable_bytes_min = 0; // see SpaceManager::Options
    // The slot and format name of each policy that stores data on disk. On open, they must match the manifest.
    std::vector<std::pair<std::string, std::string>> formats{};
    [[KVILT_NO_UNIQUE_ADDRESS]] std::conditional_t<P::drops_expired, ExpiryOptions<P>, NoOptions> expiry{};
    [[KVILT_NO_UNIQUE_ADDRESS]] typename MonitorOf<P>::Options monitor{};
    std::shared_ptr<NodeDevice> node_device{}; // null unless the engine is a writable ring node on disk
    std::size_t shards = 1;                    // the number of engines that share the disk
    std::size_t engines = 1;                   // the number of engines that share the memory
    std::size_t work_bytes_max = 0;            // the WorkMemory of the whole store; set by fit_defaults_to_memory()
    std::shared_ptr<MemtableShare> memtable_share{}; // applies while the limit is `memtable_bytes_min`
};

template <class P>
class Engine;

// The engine of a ring node with policies P, and its options.
template <class P>
using EngineOf = Engine<typename P::Storage>;
template <class P>
using OptionsOf = EngineOptions<typename P::Storage>;

inline constexpr std::size_t memory_bytes_min = 1_MiB;

// Lowers the limits of the individual components so that together they fit in `memory_bytes_max`.
//
// An LSM store gives a quarter of the budget to the block cache and limits a memtable, including its index, to a
// twelfth. Up to four memtables can exist at once: one active, two frozen, and one that is flushed but not yet freed.
// Each needs another 50% for partly filled segments. Spare segments take another twelfth, and files awaiting deletion
// half a twelfth. Excluding the cache, that adds up to 7.5 twelfths. The rest of the budget covers memory that is freed
// late. Large operations share a quarter (see WorkMemory): that rest, and the room for the fourth memtable.
//
// In a log-only store the cleaner enforces the budget, so only the initial size of on-disk segments is reduced.
template <class P>
Result<void> apply_budget(EngineOptions<P>& options) {
    const std::size_t budget = options.memory_bytes_max;
    if (budget == 0) return {};
    if (budget < memory_bytes_min)
        return failure(Errc::invalid_option, "open",
                       "memory_bytes_max is " + std::to_string(budget) + ", but each shard needs at least 1 MiB");
    if constexpr (P::tables) {
        // A WAL segment is half a memtable, rounded up to whole pages. If that rounding added anything, two segments
        // would not fit in the spare pool, nor one in the deletion queue, and writers would have to delete files.
        const std::size_t twelfth = budget / 12 / 8_KiB * 8_KiB;
        options.memtable.bytes_max = std::min(options.memtable.bytes_max, twelfth);
        if constexpr (P::lsm) options.table.cache_bytes_max = std::min(options.table.cache_bytes_max, budget / 4);
        if constexpr (requires { options.log.spare_bytes_max; })
            options.log.spare_bytes_max = std::min(options.log.spare_bytes_max, options.memtable.bytes_max);
    }
    if constexpr (!P::tables && P::durable && requires { options.log.segment_bytes_min; })
        options.log.segment_bytes_min = std::min(options.log.segment_bytes_min, std::max(16_KiB, budget / 1024));
    if constexpr (P::evicting) options.memtable.bytes_max = std::min(options.memtable.bytes_max, budget);
    return {};
}

// Gives an LSM store without a budget one of half the memory that the process may use. Sizes that the program has
// chosen are kept. The kernel would otherwise evict the SSTables' filters in favor of the WAL, or kill the process.
template <class P>
void fit_defaults_to_memory(EngineOptions<P>& options, std::uint64_t limit_bytes) {
    EngineOptions<P> fitted;
    const std::uint64_t limit = limit_bytes / options.engines;
    const std::uint64_t budget =
        options.memory_bytes_max != 0 ? std::min<std::uint64_t>(options.memory_bytes_max, limit) : limit / 2;
    options.work_bytes_max = std::max<std::size_t>(budget, memory_bytes_min) / 4 * options.engines;
    if constexpr (P::lsm) {
        if (options.table.file_bytes_max == fitted.table.file_bytes_max)
            options.table.file_bytes_max =
                engine::fit_file_bytes(fitted.table.file_bytes_max, 4 * std::min(budget, limit / 4));
    }
    if (options.memory_bytes_max != 0) return;
    const bool has_default_memtable = options.memtable.bytes_max == fitted.memtable.bytes_max;
    fitted.memory_bytes_max = std::max<std::size_t>(limit_bytes / 2 / options.engines, memory_bytes_min);
    static_cast<void>(apply_budget(fitted));
    if constexpr (P::lsm)
        if (options.table.cache_bytes_max == typename P::Table::Options().cache_bytes_max)
            options.table.cache_bytes_max = fitted.table.cache_bytes_max;
    if (!has_default_memtable || fitted.memtable.bytes_max == options.memtable.bytes_max) return;
    options.memtable.bytes_max = fitted.memtable.bytes_max;
    if constexpr (P::durable)
        options.log.spare_bytes_max = std::min(options.log.spare_bytes_max, fitted.log.spare_bytes_max);
}

// Returns null for a store that has neither SSTables nor a budget.
template <class P>
std::shared_ptr<WorkMemory> make_work_memory(const EngineOptions<P>& options) {
    const std::size_t bytes = P::tables ? options.work_bytes_max : options.memory_bytes_max / 4 * options.engines;
    return P::tables || bytes != 0 ? std::make_shared<WorkMemory>(bytes) : nullptr;
}

// Returns the options for one of `shards` engines that split the store's memory budget evenly.
template <class P>
EngineOptions<P> options_per_shard(EngineOptions<P> options, std::size_t shards) {
    const std::size_t budget = options.memory_bytes_max;
    options.engines = shards;
    if (budget != 0) options.memory_bytes_max = std::max<std::size_t>(budget / shards, 1); // 0 would mean no limit
    return options;
}

using kvilt::WriteOptions;

} // namespace kvilt::inline KVILT_ABI::detail::engine
