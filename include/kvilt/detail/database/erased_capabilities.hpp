// The capabilities that a BasicDatabase offers, and those that it requires of a store.
// docs/guides/database.md
#pragma once

#include <kvilt/core/policy.hpp>

namespace kvilt::inline KVILT_ABI::detail {

// These capabilities change a backend's types or operations in ways that AnyBackend cannot express.
inline constexpr Capabilities never_erased{Capability::sharded, Capability::replicated, Capability::siblings};

// The capabilities that index builds, migrations and drops use, if the store has them.
inline constexpr Capabilities row_work_capabilities{
    Capability::ordered_keys, Capability::sharded,        Capability::conditional_writes, Trait::schema_checks,
    Capability::batches,      Trait::conditional_batches, Capability::range_erase};

// Adds the capabilities that a BasicDatabase's template arguments imply.
constexpr Capabilities required_capabilities(Capabilities all) noexcept {
    if (all.has(Capability::scans)) all |= Capability::ordered_keys;
    if (all.has(Capability::syncs)) all |= Capability::durable;
    if (all.has(Capability::transactions))
        all |= {Capability::snapshots, Capability::conditional_writes, Capability::batches};
    if (all.has({Capability::transactions, Capability::ordered_keys})) all |= {Capability::range_erase};
    if (all.has({Capability::conditional_writes, Capability::batches}))
        all |= {Trait::conditional_batches, Trait::schema_checks};
    if (all.has({Capability::conditional_writes, Capability::ordered_keys}))
        all |= {Capability::snapshots}; // index queries and Table::verify() read from a snapshot
    if (all.has({Capability::expires, Capability::batches})) all |= {Trait::deadlines};
    return all;
}

// Returns `all` plus the capabilities that the adapter can emulate for a store that lacks them.
constexpr Capabilities erased_capabilities(Capabilities all) noexcept {
    all |= {Trait::type_erased, Trait::multi_get, Trait::embedded};
    if (all.has(Capability::ordered_keys)) all |= {Capability::sharded, Trait::emulated_shards};
    if (all.has(Capability::durable)) all |= {Capability::sstables, Trait::files, Capability::checkpoints};
    return all;
}

constexpr Capabilities erased_transaction_capabilities(Capabilities store) noexcept {
    return (store | Capabilities{Trait::in_transaction}) -
           Capabilities{Capability::transactions, Capability::syncs, Capability::sstables,
                        Trait::embedded,          Trait::files,      Capability::checkpoints};
}

// Returns the capability to report as missing. The first enumerators come directly from a policy, so their messages
// suggest the clearest fix. The only traits that a handle requires are refinements of `batches`.
constexpr Capability first_of(Capabilities missing) noexcept {
    if (missing.without_traits().empty()) return Capability::batches;
    unsigned number = 0;
    while (!missing.has(Capability(number))) ++number;
    return Capability(number);
}

// Produces one compile-time error about the capability `missing`.
template <Capability missing>
struct StoreLacks {
    static_assert(missing != Capability::ordered_keys,
                  "kvilt: this database needs ordered keys, so use memtable::Art in the store, or a BasicDatabase "
                  "without Capability::ordered_keys and Capability::scans.");
    static_assert(missing != Capability::scans,
                  "kvilt: this database needs scans across shards, so use partition::Range or ScatterGather in the "
                  "store, or a BasicDatabase without Capability::scans.");
    static_assert(missing != Capability::snapshots, "kvilt: this database needs snapshots, which caches, Redis and "
                                                    "rings other than presets::Mirrored lack, so use a BasicDatabase "
                                                    "without Capability::snapshots and Capability::transactions.");
    static_assert(missing != Capability::durable && missing != Capability::syncs,
                  "kvilt: this database needs a write-ahead log, so add log::Written to the store, or use a "
                  "BasicDatabase without Capability::durable and Capability::syncs.");
    static_assert(missing != Capability::threads_many,
                  "kvilt: this database must be thread-safe, so give the store's memtable threads::Many, or use a "
                  "BasicDatabase without Capability::threads_many.");
    static_assert(missing != Capability::expires,
                  "kvilt: this database needs TTLs, so add conflict::Expiring to the store, or use a BasicDatabase "
                  "without Capability::expires.");
    static_assert(missing <= Capability::expires,
                  "kvilt: the store lacks the capability that StoreLacks<...> names in this message, so use a "
                  "BasicDatabase that does not require it.");
};

// Maps and tables write differently if the store has certain capabilities. A BasicDatabase that can hold maps and
// tables must therefore expose those capabilities.
template <class Erased, class Real>
struct HidesNothing {
    static constexpr Capabilities hidden =
        Erased::provides.has(Capability::conditional_writes) ? Real::provides - Erased::provides : Capabilities();

    static_assert(!hidden.has(Capability::evicting),
                  "kvilt: a cache needs a BasicDatabase with Capability::evicting, which prevents opening maps in it.");
    static_assert(!hidden.has(Capability::expires),
                  "kvilt: a store with TTLs needs a BasicDatabase with Capability::expires, so that its maps preserve "
                  "and clear TTLs correctly.");
    static_assert(
        !hidden.has(Trait::schema_checks) || !Real::provides.has(Trait::remote),
        "kvilt: a remote store needs a BasicDatabase with Capability::batches or Capability::transactions, so "
        "that its maps notice schema changes made by other processes.");
};

} // namespace kvilt::inline KVILT_ABI::detail
