// The declarations that all policies have in common: slot, capabilities and options.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/result.hpp>
#include <kvilt/detail/core/reflection/enumerators.hpp>
#include <kvilt/detail/core/requirements.hpp>

#include <concepts>
#include <cstdint>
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
constexpr std::string_view name_of(Slot slot) noexcept { return detail::reflection::enumerator_name(slot); }

/// An operation or guarantee of a store. Test for one with `MyStore::has<Capability::snapshots>`.
///
/// Stores, snapshots, transactions and clients claim a capability that names a call if and only if that call compiles.
/// docs/reference/presets.md lists the capabilities of each preset.
enum class Capability : std::uint8_t {
    /// Keys are kept in byte order within each shard, so tables can be queried by partition key.
    ordered_keys,
    /// `scan()` and `cursor()` visit all keys in byte order. This implies `ordered_keys`.
    scans,
    /// `snapshot()` returns a point-in-time view. A memtable that provides this keeps older versions (MVCC).
    snapshots,
    /// Writes go to a write-ahead log (WAL) on disk, which outlives the process.
    durable,
    /// `sync()` makes earlier writes survive a power loss. This implies `durable`.
    syncs,
    /// Several threads may use the object concurrently.
    threads_many,
    /// Values can have a time to live (TTL), which `ttl()` returns.
    expires,
    /// `put_if_absent()` and `compare_and_set()` are available.
    conditional_writes,
    /// `apply()` writes a Batch atomically.
    batches,
    /// `erase_range()` is available.
    range_erase,
    /// transact() and begin_transaction() accept the store.
    transactions,
    /// `flush()` writes the memtable to SSTables.
    sstables,
    /// `checkpoint()` copies the store to a new directory.
    checkpoints,
    /// Entries may be evicted, as in a cache.
    evicting,
    /// The keys are spread over several engines or servers.
    sharded,
    /// Each key is stored on several nodes of a ring, and `fetch()` returns its values with their context.
    replicated,
    /// One engine or replica orders all writes to a key.
    leader,
    /// Reads and writes of a single key are linearizable.
    linearizable,
    /// A read sees every write that was acknowledged before the read began.
    reads_see_writes,
    /// Concurrent writes to a key are all kept, and the reader must resolve them.
    siblings,
};

namespace ext {

/// A property of a policy or backend that only the library acts on. See docs/design/backend.md.
enum class Trait : std::uint8_t {
    /// The versions of a key are totally ordered, so any two versions have a clear winner.
    total_order,
    /// Concurrent writes to a key are all kept, but reads return their merge.
    merged_siblings,
    /// SSTable blocks are compressed.
    compression,
    /// SSTable blocks are read through a block cache.
    block_cache,
    /// Acknowledged writes survive a process crash.
    survives_process,
    /// The user has accepted that replicas may lose acknowledged writes.
    volatile_replicas,
    /// Writes and commits can check that the definition of a map or table is still current.
    schema_checks,
    /// `commit()` accepts an AllEqual condition.
    conditional_batches,
    /// `read_many()` is faster than one `read()` per key.
    multi_get,
    /// A record's stamp holds its expiry time, both in reads and in batches.
    deadlines,
    /// Each read can choose its consistency level.
    consistency_levels,
    /// The backend is itself a transaction.
    in_transaction,
    /// The engines run in this process, so `compact()` and `stats()` are available.
    embedded,
    /// The engines keep files on disk, so `verify()` and `resume()` are available.
    files,
    /// Operations are timed, and events are passed to a hook.
    monitored,
    /// The backend wraps another backend, whose address `identity()` returns.
    type_erased,
    /// The backend has the operations of Capability::sharded, although its store may have a single engine.
    emulated_shards,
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
};

} // namespace ext

/// A set of Capability values. The set of a policy or backend can also hold ext::Trait values.
class Capabilities {
public:
    /// Creates an empty set.
    constexpr Capabilities() noexcept = default;
    /// Creates a set from a list of capabilities and traits.
    template <class... Members>
        requires((std::same_as<Members, Capability> || std::same_as<Members, ext::Trait>) && ...)
    constexpr Capabilities(Members... members) noexcept : bits_((bit(members) | ...)) {} // NOLINT: meant to be implicit
    /// Returns true if the set contains `all`, which is a capability, a trait or a set of them.
    constexpr bool has(Capabilities all) const noexcept { return (bits_ & all.bits_) == all.bits_; }
    /// Returns this set without its ext::Trait values.
    constexpr Capabilities without_traits() const noexcept {
        Capabilities set;
        set.bits_ = bits_ & (bit(ext::Trait()) - 1);
        return set;
    }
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
    static constexpr std::uint64_t bit(ext::Trait one) noexcept {
        return std::uint64_t{1} << (32 + static_cast<unsigned>(one));
    }
    std::uint64_t bits_ = 0;
};

namespace detail {

// Stands in for the lambdas that the library passes to a policy. They have captures, so they are not function pointers.
template <class Argument>
struct AnyVisitor {
    void operator()(Argument) const {}
};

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
        "a policy needs a default-constructible, copyable type `Options`, such as kvilt::NoOptions.",
        requires { requires std::semiregular<typename P::Options>; })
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

// Returns `P::provides`, plus the capabilities and traits that follow from the policy's other members.
template <class P>
consteval Capabilities provided_by() {
    if constexpr (P::slot == Slot::memtable) {
        if (P::Threads::many) return P::provides | Capability::threads_many;
    } else if constexpr (P::slot == Slot::replication) {
        if (P::kind != decltype(P::kind)::quorum) return P::provides | Capability::leader;
    } else if constexpr (P::slot == Slot::conflict) {
        if (P::total_order) return P::provides | Trait::total_order;
        if (!P::provides.has(Capability::siblings) && requires { P::merged; })
            return P::provides | Trait::merged_siblings;
    }
    return P::provides;
}

} // namespace detail

/// The requirements common to the policies of all slots.
///
/// - `slot` is the Slot that the policy fills.
/// - `name` is a human-readable name for messages and describe().
/// - `format` identifies the policy's on-disk format, or is empty if it stores nothing. Opening a store fails if this
///   differs from the format on disk.
/// - `provides` is the set of capabilities that the policy adds to the store.
/// - `needs`, which is optional, is the set of capabilities that the other policies must provide for this one to work.
/// - `Options` is a copyable aggregate in which every field has a default.
/// - `validate()` checks the policy's own options, and returns Errc::invalid_option if one is out of range.
template <class P>
concept Policy = detail::is_policy<P, false>();

/// The `Options` type of a policy that has no options.
struct NoOptions {};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
