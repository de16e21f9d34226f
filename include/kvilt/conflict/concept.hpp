// The contract for conflict policies.
// See docs/policies/conflict.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/node_id.hpp>
#include <kvilt/core/policy.hpp>
#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/core/storage/record.hpp>

#include <string>

namespace kvilt::inline KVILT_ABI {

/// Identifies a write's origin and time. A node passes it to the conflict policy, which builds the cell's stamp from
/// it.
struct WriteStamp {
    /// The node that is stamping the write.
    NodeId node{};

    /// A number that changes when the node restarts, so that a stamp lost in a crash is never issued again. It may stay
    /// the same after a clean shutdown in which all data was synced.
    std::uint32_t incarnation = 0;

    /// A reading of the policy's `Clock` if it defines one. Otherwise, the last sequence number of the engine that
    /// receives the write.
    std::uint64_t time = 0;

    /// The fence epoch of the replica that applies the write, for policies with `needs_current_value`. A ring starts a
    /// new fence epoch before a purge, rebuild or membership change, and then rejects requests from earlier epochs.
    std::uint64_t fence_epoch = 0;

    /// The time at which the written value expires. It is always `no_deadline` unless the policy satisfies
    /// kvilt::ext::has_deadlines.
    Deadline deadline = no_deadline;
};

/// A policy for the conflict slot, which decides the outcome of concurrent writes to a key. It performs no I/O.
///
/// A replica stores one Cell per key, consisting of a value and a *stamp* of policy-defined metadata. Replicas converge
/// by *joining* their cells. Cells exchanged between nodes always have `RecordKind::put`, and the stamp says whether
/// the cell holds no value, one value or several. A cell with no value is a ring-level tombstone, which must survive
/// local compactions.
///
/// All members are static. In addition to the members of Policy, every conflict policy defines:
///
/// - `constexpr bool total_order`, which is true if any two cells have a clear winner, so that there are no siblings.
/// - `constexpr std::size_t stamp_bytes`, the minimum size of a stamp. It is 0 for a policy that relies on the sequence
///   numbers of a single engine to order writes.
///
/// **Policies with stamps** (`stamp_bytes != 0`)
///
/// - `Cell join(const Cell& a, const Cell& b, std::string& scratch)` merges two cells of the same key. It must be
///   commutative, associative and idempotent, because reads, writes, read repair and anti-entropy all rely on it. The
///   result may point into `a`, `b` or `scratch`, which is overwritten. The arguments must be well formed and must not
///   point into `scratch`.
/// - `bool covers(const Cell& a, const Cell& b)` returns whether `join(a, b)` equals `a`.
/// - `std::size_t values(const Cell&)` returns 0 for a tombstone and more than 1 if there are siblings. A policy that
///   keeps siblings must either provide `Capability::siblings` or define
///   `Bytes merged(const Cell&, std::string& scratch)` to combine them for readers.
/// - `void for_each_value(const Cell&, visit)` calls `visit(Bytes)` for each value, in the same order on every node.
/// - `std::string context(const Cell&)` returns the context that a client passes to a write that replaces this cell.
/// - `bool well_formed(const Cell&)` validates a cell that was read from disk or received from another node.
/// - `std::uint64_t time(const Cell&)` returns the timestamp that the node's clock should observe, or 0 if there is
///   none.
/// - `Result<Cell> write(const Cell* present, Bytes context, const WriteStamp&, RecordKind, Bytes value, std::string&
///   scratch)` returns the cell that a write produces, or `Errc::conflict` to reject the write. `present` is the
///   current cell, or null if there is none. The result may point into `present`, `value` or `scratch`.
/// - `constexpr bool needs_current_value` is true if `write()` needs the current cell. In that case, it runs on a
///   replica under that replica's lock.
///
/// If a join can discard an acknowledged write, the policy also defines
/// `bool drops_incoming(const Cell& present, const Cell& incoming)`, so that nodes can count such losses. If its stamps
/// grow over time, it must satisfy kvilt::ext::prunes.
///
/// **Policies with TTLs** (`Capability::expires`)
///
/// `ttl(Deadline deadline, Deadline now)` converts a deadline to the remaining TTL.
///
/// If `stamp_bytes` is 0, the stamp is the deadline itself, and the policy also defines `Options::clock` and
/// `system_clock()`, which supply the time for in-memory stores. Otherwise the policy must satisfy
/// kvilt::ext::expires_without_leader.
///
/// To test a policy, use the checks in `<kvilt/testing/laws/conflict.hpp>`. conflict::LastWriteWins is the simplest
/// example of a policy with stamps.
template <class C>
concept ConflictPolicy = Policy<C> && C::slot == Slot::conflict && requires {
    { C::total_order } -> std::convertible_to<bool>;
    { C::stamp_bytes } -> std::convertible_to<std::size_t>;
} && (C::stamp_bytes == 0 || requires(const Cell& cell, const WriteStamp& stamp, Bytes bytes, std::string& scratch) {
                             { C::join(cell, cell, scratch) } -> std::same_as<Cell>;
                             { C::covers(cell, cell) } -> std::same_as<bool>;
                             { C::values(cell) } -> std::same_as<std::size_t>;
                             C::for_each_value(cell, [](Bytes) {});
                             { C::context(cell) } -> std::same_as<std::string>;
                             { C::well_formed(cell) } -> std::same_as<bool>;
                             { C::needs_current_value } -> std::convertible_to<bool>;
                             {
                                 C::write(&cell, bytes, stamp, RecordKind::put, bytes, scratch)
                             } -> std::same_as<Result<Cell>>;
                             { C::time(cell) } -> std::same_as<std::uint64_t>;
                         });

namespace ext {

/// A conflict policy whose stamps grow as they record replaced writes, and must be pruned from time to time.
///
/// `needs_pruning(cell)` returns whether a stamp is long enough to be worth pruning. `pruned(cell, scratch)` returns a
/// cell with the same values but without the record of replaced writes. It is called only once all replicas agree.
///
/// `pruned()` may take a fence epoch as a third argument. Every node has already entered that epoch, so no new cell can
/// be stamped with an earlier one.
template <class C>
concept prunes = requires(const Cell& cell, std::string& scratch) {
    { C::needs_pruning(cell) } -> std::same_as<bool>;
    { C::pruned(cell, scratch) } -> std::same_as<Cell>;
};

/// A conflict policy whose replicated cells can carry an expiry deadline.
///
/// `write()` receives the deadline in WriteStamp::deadline. `deadline(cell)` returns the earliest deadline of the
/// cell's values, or `no_deadline` if they have none. A policy with siblings also defines `last_deadline(cell)`, which
/// returns the latest one.
///
/// If the policy shares its format name with releases that do not understand its deadlines, it sets
/// `constexpr bool marks_first_ttl`. The ring then marks its manifest before it stores the first deadline.
template <class C>
concept has_deadlines = C::provides.has(Capability::expires) && requires(const Cell& cell) {
    { C::deadline(cell) } -> std::same_as<Deadline>;
};

/// A conflict policy with deadlines that lets any node remove an expired value.
///
/// `expired(cell, now, scratch)` returns `cell` without the values that have expired at `now`, which must not be before
/// `deadline(cell)`. The result supersedes the cell but not any later write. Every node that removes the same values
/// must produce exactly the same bytes.
template <class C>
concept expires_without_leader = has_deadlines<C> && requires(const Cell& cell, Deadline now, std::string& scratch) {
    { C::expired(cell, now, scratch) } -> std::same_as<Cell>;
};

} // namespace ext

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
