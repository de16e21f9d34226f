// What every policy of every slot declares about itself.
#pragma once

#include <kvilt/core/result.hpp>

#include <concepts>
#include <cstdint>
#include <initializer_list>
#include <string_view>

namespace kvilt {

enum class Slot : std::uint8_t { memtable, log, table, partition, replication, conflict };

constexpr std::string_view name_of(Slot slot) noexcept {
    constexpr std::string_view names[] = {"memtable", "log", "table", "partition", "replication", "conflict"};
    return names[static_cast<std::size_t>(slot)];
}

enum class Capability : std::uint8_t {
    ordered_keys,      // the memtable keeps keys in byte order
    ordered_placement, // the partition keeps keys in byte order, or a scan merges its shards
    evicting,          // the memtable may drop records
    snapshots,         // the memtable chains the versions of a key, so that snapshots can be read
    durable,           // the log survives the process
    syncs,             // the log can survive power loss
    tables,            // sorted runs on disk
    sharded,           // there are several engines
    replicated,        // each key has several replicas
    total_order,       // of two records of a key one always wins
    siblings,          // concurrent values are kept
    compression,       // blocks are stored compressed
    block_cache,       // blocks are read through a cache
    threads_many,      // any thread may call the store
    leader,            // one replica orders the writes of a key
    linearizable,      // reads and writes of a key are linearizable
    reads_see_writes,  // a read sees every write that was acknowledged before it
    survives_process,  // acknowledged writes survive when the process dies
    volatile_replicas, // the user accepts that replicas may lose writes that they acknowledged
    expires,           // values may have deadlines
    // Operations of a backend. No policy provides them: see docs/design/backend.md.
    conditional_writes,  // write() takes the condition Equals
    fences,              // writes and commits verify fences
    batches,             // commit() writes a batch atomically
    conditional_batches, // commit() takes the condition AllEqual
    range_erase,         // erase_ranges()
    multi_get,           // read_many() is faster than one read() for each key
    deadlines,           // the stamp of a record is its deadline, in reads and in batches
    consistency_levels,  // a read chooses how many replicas it asks
    transactions,        // the backend has a Transaction type
    in_transaction,      // the backend is a transaction
    embedded,            // the engines run in this process: compact(), stats()
    files,               // they keep files: verify(), resume()
    checkpoints,         // checkpoint()
    monitored,           // calls are timed, and events go to a hook
    type_erased,         // the backend stands for another one, whose address is identity()
    remote,              // each call is a round trip to servers, which other processes share
    lists_keys,          // for_each_key() visits all keys, in no order
    pipelining,          // write_each() and read_each() send many independent requests at once
    tagged_batches,      // commit() takes a batch whose keys share a hash tag
    schema_guard,        // put_over_same_tag() replaces a row only if it has the same schema
    count_               // the number of capabilities, not one of them
};

constexpr std::string_view name_of(Capability capability) noexcept {
    constexpr std::string_view names[] = {"ordered_keys",
                                          "ordered_placement",
                                          "evicting",
                                          "snapshots",
                                          "durable",
                                          "syncs",
                                          "tables",
                                          "sharded",
                                          "replicated",
                                          "total_order",
                                          "siblings",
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
                                          "fences",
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
                                          "schema_guard"};
    return names[static_cast<std::size_t>(capability)];
}

// A set of capabilities, stored as bits.
class Capabilities {
public:
    constexpr Capabilities() noexcept = default;
    constexpr Capabilities(std::initializer_list<Capability> list) noexcept {
        for (const Capability one : list) bits_ |= bit(one);
    }
    constexpr bool has(Capability one) const noexcept { return (bits_ & bit(one)) != 0; }
    constexpr bool has(Capabilities all) const noexcept { return (bits_ & all.bits_) == all.bits_; }
    constexpr bool empty() const noexcept { return bits_ == 0; }
    /// This set if `condition` is true, else the empty set.
    constexpr Capabilities when(bool condition) const noexcept { return condition ? *this : Capabilities(); }
    friend constexpr Capabilities operator|(Capabilities a, Capabilities b) noexcept { return a |= b; }
    friend constexpr Capabilities operator-(Capabilities a, Capabilities b) noexcept {
        a.bits_ &= ~b.bits_;
        return a;
    }
    constexpr Capabilities& operator|=(Capabilities other) noexcept {
        bits_ |= other.bits_;
        return *this;
    }
    friend constexpr bool operator==(Capabilities, Capabilities) noexcept = default;

private:
    static constexpr std::uint64_t bit(Capability one) noexcept {
        return std::uint64_t{1} << static_cast<unsigned>(one);
    }
    std::uint64_t bits_ = 0;
};

// `name` is shown to people. `format` names what the policy stores on disk, or is empty if it stores nothing; opening a
// store compares it with the stored one. `Options` is an aggregate whose members all have defaults. `validate` checks
// the options of this policy alone.
template <class P>
concept Policy = requires(const typename P::Options& options) {
    { P::slot } -> std::convertible_to<Slot>;
    { P::name } -> std::convertible_to<std::string_view>;
    { P::format } -> std::convertible_to<std::string_view>;
    { P::provides } -> std::convertible_to<Capabilities>;
    { P::needs } -> std::convertible_to<Capabilities>;
    { P::validate(options) } -> std::same_as<Result<void>>;
    requires std::default_initializable<typename P::Options>;
};

// The options of a policy without options.
struct NoOptions {};

} // namespace kvilt
