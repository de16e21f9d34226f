// The declarations that all policies have in common: slot, capabilities and options.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/result.hpp>
#include <kvilt/detail/core/requirements.hpp>

#include <concepts>
#include <cstdint>
#include <initializer_list>
#include <string_view>

namespace kvilt::inline KVILT_ABI {

/// The role that a policy plays in a store. A store has exactly one policy in each slot.
enum class Slot : std::uint8_t {
    memtable,    ///< The in-memory index.
    log,         ///< The write-ahead log (WAL).
    table,       ///< The SSTables on disk.
    partition,   ///< The assignment of keys to shards and nodes.
    replication, ///< The protocol that keeps replicas in sync.
    conflict     ///< The resolution of concurrent writes, and TTLs.
};

/// Returns the name of `slot`, such as "memtable".
constexpr std::string_view name_of(Slot slot) noexcept {
    constexpr std::string_view names[] = {"memtable", "log", "table", "partition", "replication", "conflict"};
    return names[static_cast<std::size_t>(slot)];
}

/// A feature or guarantee of a policy, store or backend. Test for one with `MyStore::has<Capability::snapshots>`.
enum class Capability : std::uint8_t {
    /// The memtable keeps its keys in byte order.
    ordered_keys,
    /// Scans across shards return keys in byte order, because the shards are key ranges or are merged.
    ordered_placement,
    /// The memtable may evict entries, as a cache does.
    evicting,
    /// The memtable keeps older versions of each key (MVCC), so it can serve snapshots.
    snapshots,
    /// The log is stored on disk and outlives the process.
    durable,
    /// The log can be synced so that it survives power loss.
    syncs,
    /// Data is flushed to SSTables.
    sstables,
    /// The keys are spread over several engines.
    sharded,
    /// Each key is stored on several replicas.
    replicated,
    /// The versions of a key are totally ordered, so any two versions have a clear winner.
    total_order,
    /// Concurrent writes to a key are all kept, as siblings.
    siblings,
    /// Concurrent writes to a key are all kept, but reads return their merge.
    merged_siblings,
    /// SSTable blocks are compressed.
    compression,
    /// SSTable blocks are read through a block cache.
    block_cache,
    /// Several threads may use the store concurrently.
    threads_many,
    /// A leader replica orders the writes to each key.
    leader,
    /// Reads and writes of a single key are linearizable.
    linearizable,
    /// A read sees every write that was acknowledged before the read began.
    reads_see_writes,
    /// Acknowledged writes survive a process crash.
    survives_process,
    /// The user has accepted that replicas may lose acknowledged writes.
    volatile_replicas,
    /// Values can have a time to live (TTL).
    expires,

    // The remaining capabilities describe backends, and no policy provides them. See docs/design/backend.md.

    /// `write()` accepts an Equals condition (compare-and-set).
    conditional_writes,
    /// Writes and commits can check that the definition of a map or table is still current.
    schema_checks,
    /// `commit()` applies a Batch atomically.
    batches,
    /// `commit()` accepts an AllEqual condition.
    conditional_batches,
    /// `erase_ranges()` deletes whole key ranges.
    range_erase,
    /// `read_many()` is faster than one `read()` per key.
    multi_get,
    /// A record's stamp holds its expiry time, both in reads and in batches.
    deadlines,
    /// Each read can choose its consistency level.
    consistency_levels,
    /// The backend defines a `Transaction` type.
    transactions,
    /// The backend is itself a transaction.
    in_transaction,
    /// The engines run in this process, so `compact()` and `stats()` are available.
    embedded,
    /// The engines keep files on disk, so `verify()` and `resume()` are available.
    files,
    /// `checkpoint()` copies the store to a new directory.
    checkpoints,
    /// Operations are timed, and events are passed to a hook.
    monitored,
    /// The backend wraps another backend, whose address `identity()` returns.
    type_erased,
    /// Each operation is a round trip to servers that other processes may also use.
    remote,
    /// `for_each_key()` visits every key, in no particular order.
    lists_keys,
    /// `write_each()` and `read_each()` send many independent requests at once.
    pipelining,
    /// `commit()` accepts a batch whose keys share a Redis hash tag.
    tagged_batches,
    /// `put_over_same_tag()` replaces a row only if it has the same schema.
    schema_guard,
    /// A batch or transaction may use only the keys of one partition key, as on a partitioned ring with leaders.
    partition_commits,
    /// The number of capabilities. This is not itself a capability.
    count_
};

/// Returns the name of `capability`, such as "ordered_keys".
constexpr std::string_view name_of(Capability capability) noexcept {
    constexpr std::string_view names[] = {"ordered_keys",
                                          "ordered_placement",
                                          "evicting",
                                          "snapshots",
                                          "durable",
                                          "syncs",
                                          "sstables",
                                          "sharded",
                                          "replicated",
                                          "total_order",
                                          "siblings",
                                          "merged_siblings",
                                          "compression",
                                          "block_cache",
                                          "threads_many",
                                          "leader",
                                          "linearizable",
                                          "reads_see_writes",
                                          "survives_process",
                                          "volatile_replicas",
                                          "expires",
                                          "conditional_writes",
                                          "schema_checks",
                                          "batches",
                                          "conditional_batches",
                                          "range_erase",
                                          "multi_get",
                                          "deadlines",
                                          "consistency_levels",
                                          "transactions",
                                          "in_transaction",
                                          "embedded",
                                          "files",
                                          "checkpoints",
                                          "monitored",
                                          "type_erased",
                                          "remote",
                                          "lists_keys",
                                          "pipelining",
                                          "tagged_batches",
                                          "schema_guard",
                                          "partition_commits"};
    return names[static_cast<std::size_t>(capability)];
}

/// A set of Capability values, stored as a bit mask.
class Capabilities {
public:
    /// Creates an empty set.
    constexpr Capabilities() noexcept = default;
    /// Creates a set from a braced list of capabilities.
    constexpr Capabilities(std::initializer_list<Capability> list) noexcept {
        for (const Capability one : list) bits_ |= bit(one);
    }
    /// Returns true if the set contains `one`.
    constexpr bool has(Capability one) const noexcept { return (bits_ & bit(one)) != 0; }
    /// Returns true if the set contains every capability in `all`.
    constexpr bool has(Capabilities all) const noexcept { return (bits_ & all.bits_) == all.bits_; }
    /// Returns true if the set contains no capabilities.
    constexpr bool empty() const noexcept { return bits_ == 0; }
    /// Returns this set if `condition` is true, and the empty set otherwise.
    constexpr Capabilities when(bool condition) const noexcept { return condition ? *this : Capabilities(); }
    /// Returns the union of two sets.
    friend constexpr Capabilities operator|(Capabilities a, Capabilities b) noexcept { return a |= b; }
    /// Returns the capabilities that are in `a` but not in `b`.
    friend constexpr Capabilities operator-(Capabilities a, Capabilities b) noexcept {
        a.bits_ &= ~b.bits_;
        return a;
    }
    /// Adds the capabilities in `other` to this set.
    constexpr Capabilities& operator|=(Capabilities other) noexcept {
        bits_ |= other.bits_;
        return *this;
    }
    /// Returns true if both sets contain the same capabilities.
    friend constexpr bool operator==(Capabilities, Capabilities) noexcept = default;

private:
    static constexpr std::uint64_t bit(Capability one) noexcept {
        return std::uint64_t{1} << static_cast<unsigned>(one);
    }
    std::uint64_t bits_ = 0;
};

namespace detail {

template <class P, bool diagnose>
consteval bool is_policy() {
    KVILT_REQUIRE(
        "a policy needs `static constexpr kvilt::Slot slot`.", requires { requires Slot(P::slot) == P::slot; })
    KVILT_REQUIRE(
        "a policy needs `static constexpr std::string_view name`.",
        requires { requires !std::string_view(P::name).empty(); })
    KVILT_REQUIRE(
        "a policy needs `static constexpr std::string_view format`, which may be empty.",
        requires { requires std::string_view(P::format).size() + 1 != 0; })
    KVILT_REQUIRE(
        "a policy needs `static constexpr kvilt::Capabilities provides`, which may be empty.",
        requires { requires P::provides == Capabilities(P::provides); })
    KVILT_REQUIRE(
        "a policy needs a default-constructible type `Options`, such as kvilt::NoOptions.",
        requires { requires std::default_initializable<typename P::Options>; })
    KVILT_REQUIRE(
        "a policy needs `static kvilt::Result<void> validate(const Options&)`.",
        requires(const typename P::Options& options) {
            { P::validate(options) } -> std::same_as<Result<void>>;
        })
    return true;
}

template <class P>
inline constexpr Capabilities needs_of{};
template <class P>
    requires requires { P::needs; }
inline constexpr Capabilities needs_of<P> = P::needs;

} // namespace detail

/// The requirements common to the policies of all slots.
///
/// - `slot` is the Slot that the policy fills.
/// - `name` is a human-readable name for messages and describe().
/// - `format` identifies the policy's on-disk format, or is empty if it stores nothing. Opening a store fails if this
///   differs from the format on disk.
/// - `provides` is the set of capabilities that the policy adds to the store.
/// - `needs`, which is optional, is the set of capabilities that the other policies must provide for this one to work.
/// - `Options` is an aggregate in which every field has a default.
/// - `validate()` checks the policy's own options, and returns Errc::invalid_option if one is out of range.
template <class P>
concept Policy = detail::is_policy<P, false>();

/// The `Options` type of a policy that has no options.
struct NoOptions {};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
