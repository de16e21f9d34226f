// The contract for conflict policies.
// See docs/policies/conflict.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/hybrid_clock.hpp>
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

    /// A reading of the coordinator's hybrid logical clock. For a policy with `needs_current_value`, it is instead a
    /// count of the writes of the replica that applies the write, which never decreases within an incarnation.
    std::uint64_t time = 0;

    /// The fence epoch of the replica that applies the write, for policies with `needs_current_value`. A ring starts a
    /// new fence epoch before a purge, rebuild or membership change, and then rejects requests from earlier epochs.
    std::uint64_t fence_epoch = 0;

    /// The time at which the written value expires. It is always `no_deadline` unless the policy provides
    /// `Capability::expires`.
    Deadline deadline = no_deadline;
};

namespace ext {

/// A conflict policy whose stamps grow as they record replaced writes, and must be pruned from time to time.
///
/// `needs_pruning(cell)` returns whether a stamp is long enough to be worth pruning. `pruned(cell, scratch)` returns a
/// cell with the same values but without the record of replaced writes. It is called only once all replicas agree.
///
/// `pruned()` may take a fence epoch as a third argument. Every node has already entered that epoch, so no new cell can
/// be stamped with an earlier one.
template <class C>
concept Prunes = requires(const Cell& cell, std::string& scratch) {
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
concept HasDeadlines = C::provides.has(Capability::expires) && requires(const Cell& cell) {
    { C::deadline(cell) } -> std::same_as<Deadline>;
};

/// A conflict policy with deadlines that lets any node remove an expired value.
///
/// `expired(cell, now, scratch)` returns `cell` without the values that have expired at `now`, which must not be before
/// `deadline(cell)`. The result supersedes the cell but not any later write. Every node that removes the same values
/// must produce exactly the same bytes.
template <class C>
concept ExpiresWithoutLeader = HasDeadlines<C> && requires(const Cell& cell, Deadline now, std::string& scratch) {
    { C::expired(cell, now, scratch) } -> std::same_as<Cell>;
};

} // namespace ext

namespace detail {

// The members that a policy with stamps needs only for TTLs, siblings, pruning or a clock of its own.
template <class C, bool diagnose>
consteval bool has_stamp_extensions() {
    constexpr bool expires = C::provides.has(Capability::expires);
    KVILT_REQUIRE("a conflict policy that provides Capability::expires needs `static kvilt::Deadline deadline(const "
                  "kvilt::Cell&)`.",
                  !expires || HasDeadlines<C>)
    KVILT_REQUIRE("a conflict policy that provides Capability::expires needs `static kvilt::Cell expired(const "
                  "kvilt::Cell&, kvilt::Deadline now, std::string& scratch)`.",
                  !expires || needs_of<C>.has(Capability::leader) || ExpiresWithoutLeader<C>)
    KVILT_REQUIRE(
        "a conflict policy with TTLs and without a total order needs `static kvilt::Deadline last_deadline(const "
        "kvilt::Cell&)`.",
        !expires || C::total_order || requires(const Cell& cell) {
            { C::last_deadline(cell) } -> std::same_as<Deadline>;
        })
    KVILT_REQUIRE(
        "in a conflict policy, merged() must be `static kvilt::Bytes merged(const kvilt::Cell&, std::string& "
        "scratch)`, and excludes Capability::siblings.",
        !requires(const Cell& cell, std::string& scratch) { C::merged(cell, scratch); } ||
            requires(const Cell& cell, std::string& scratch) {
                requires !C::provides.has(Capability::siblings);
                { C::merged(cell, scratch) } -> std::same_as<Bytes>;
            })
    KVILT_REQUIRE("a conflict policy that prunes needs both `static bool needs_pruning(const kvilt::Cell&)` and "
                  "`static kvilt::Cell pruned(const kvilt::Cell&, std::string& scratch)`.",
                  Prunes<C> || !(
                                   requires(const Cell& cell) { C::needs_pruning(cell); } ||
                                   requires(const Cell& cell, std::string& scratch) { C::pruned(cell, scratch); }))
    KVILT_REQUIRE(
        "in a conflict policy, `Clock` must be a clock such as kvilt::clocks::Hybrid, and excludes "
        "needs_current_value.",
        !requires { typename C::Clock; } ||
            requires { requires ClockPolicy<typename C::Clock> && !C::needs_current_value; })
    return true;
}

template <class C, bool diagnose>
consteval bool has_stamps() {
    KVILT_REQUIRE("a conflict policy with stamps needs a `format` that is not empty.",
                  !std::string_view(C::format).empty())
    KVILT_REQUIRE(
        "a conflict policy with stamps needs `static constexpr bool needs_current_value`.",
        requires { typename std::bool_constant<C::needs_current_value>; })
    KVILT_REQUIRE(
        "a conflict policy with stamps needs `static kvilt::Result<kvilt::Cell> write(const kvilt::Cell* present, "
        "kvilt::Bytes context, const kvilt::WriteStamp&, kvilt::RecordKind, kvilt::Bytes value, std::string& "
        "scratch)`.",
        requires(const Cell* cell, const WriteStamp& stamp, Bytes bytes, std::string& scratch) {
            { C::write(cell, bytes, stamp, RecordKind::put, bytes, scratch) } -> std::same_as<Result<Cell>>;
        })
    KVILT_REQUIRE(
        "a conflict policy with stamps needs `static kvilt::Cell join(const kvilt::Cell&, const kvilt::Cell&, "
        "std::string& scratch)`.",
        requires(const Cell& cell, std::string& scratch) {
            { C::join(cell, cell, scratch) } -> std::same_as<Cell>;
        })
    KVILT_REQUIRE(
        "a conflict policy with stamps needs `static bool covers(const kvilt::Cell&, const kvilt::Cell&)`.",
        requires(const Cell& cell) {
            { C::covers(cell, cell) } -> std::same_as<bool>;
        })
    KVILT_REQUIRE(
        "a conflict policy with stamps needs `static std::size_t values(const kvilt::Cell&)`.",
        requires(const Cell& cell) {
            { C::values(cell) } -> std::same_as<std::size_t>;
        })
    KVILT_REQUIRE(
        "a conflict policy with stamps needs `template <class Visit> static void for_each_value(const kvilt::Cell&, "
        "Visit&&)`.",
        requires(const Cell& cell, AnyVisitor<Bytes> visit) {
            C::for_each_value(cell, visit);
            C::for_each_value(cell, AnyVisitor<Bytes>());
        })
    KVILT_REQUIRE(
        "a conflict policy with stamps needs `static std::string context(const kvilt::Cell&)`.",
        requires(const Cell& cell) {
            { C::context(cell) } -> std::same_as<std::string>;
        })
    KVILT_REQUIRE(
        "a conflict policy with stamps needs `static bool well_formed(const kvilt::Cell&)`.",
        requires(const Cell& cell) {
            { C::well_formed(cell) } -> std::same_as<bool>;
        })
    KVILT_REQUIRE(
        "a conflict policy with stamps needs `static std::uint64_t time(const kvilt::Cell&)`.",
        requires(const Cell& cell) {
            { C::time(cell) } -> std::same_as<std::uint64_t>;
        })
    return has_stamp_extensions<C, diagnose>();
}

template <class C, bool diagnose>
consteval bool is_conflict_policy() {
    using enum Capability;
    if constexpr (!is_policy<C, diagnose>())
        return false;
    else
        KVILT_REQUIRE("this policy belongs in another slot: the sixth argument of Store needs Slot::conflict. "
                      "kvilt::assemble takes policies in any order.",
                      C::slot == Slot::conflict)
    KVILT_REQUIRE(
        "a conflict policy needs `static constexpr std::size_t stamp_bytes`, which is less than 32 KiB.",
        requires { requires std::integral_constant<std::size_t, C::stamp_bytes>::value <= stamp_bytes_max; })
    KVILT_REQUIRE(
        "a conflict policy needs `static constexpr bool total_order`, which must be true if stamp_bytes is 0.",
        requires {
            requires std::same_as<decltype(C::total_order), const bool> && (C::total_order || C::stamp_bytes != 0);
        })
    KVILT_REQUIRE(
        "a conflict policy can provide only Capability::expires and, if it has no total order, Capability::siblings.",
        (Capabilities{expires} | Capabilities{siblings}.when(!C::total_order)).has(C::provides))
    KVILT_REQUIRE(
        "a conflict policy with TTLs and without stamps must derive from conflict::Expiring, and keep its Options.",
        C::stamp_bytes != 0 || !C::provides.has(expires) ||
            requires(const typename C::Options& options) { options.clock == &C::system_clock(); })
    if constexpr (C::stamp_bytes == 0)
        return true;
    else
        return has_stamps<C, diagnose>();
}

} // namespace detail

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
/// - `constexpr std::size_t stamp_bytes`, the minimum size of a stamp. If it is 0, a single engine or a leader orders
///   the writes, and the policy decides nothing: see conflict::Overwrite and conflict::Expiring.
///
/// **Policies with stamps** run on rings without a leader. A leader never calls them, and accepts only a policy that
/// `needs` `Capability::leader`, which it treats as conflict::Version. They have a `format` and these members:
///
/// - `Result<Cell> write(const Cell* present, Bytes context, const WriteStamp&, RecordKind, Bytes value, std::string&
///   scratch)` returns the cell that a put or an erase produces, or `Errc::conflict` to reject the write. The result
///   may point into `present`, `value` or `scratch`, which is overwritten. A value is any bytes, or empty.
/// - `constexpr bool needs_current_value` is true if `write()` needs the current cell. It then runs on a replica, under
///   that replica's lock, and its result must cover `present`. Otherwise, and for a new key, `present` is null.
/// - `Cell join(const Cell& a, const Cell& b, std::string& scratch)` merges two cells of the same key. It must be
///   commutative, associative and idempotent, because reads, writes, read repair and anti-entropy all rely on it. The
///   result may point into `a`, `b` or `scratch`, which is overwritten. The arguments must be well formed and must not
///   point into `scratch`.
/// - `bool covers(const Cell& a, const Cell& b)` returns whether `join(a, b)` equals `a`. Sessions remember only
///   stamps, and pass `b` with an empty value, so values may only break ties between equal stamps.
/// - `std::size_t values(const Cell&)` returns 0 for a tombstone and more than 1 if there are siblings. A policy that
///   keeps siblings must either provide `Capability::siblings` or define
///   `Bytes merged(const Cell&, std::string& scratch)` to combine them for readers.
/// - `void for_each_value(const Cell&, visit)` calls `visit(Bytes)` for each value, in the same order on every node.
/// - `std::string context(const Cell&)` returns the context that a client passes to a write that replaces this cell. It
///   is empty if the policy has a total order and does not need the current value.
/// - `bool well_formed(const Cell&)` validates a cell that was read from disk or received from another node. It
///   receives any bytes, and rejects every kind but `RecordKind::put`.
/// - `std::uint64_t time(const Cell&)` returns the latest WriteStamp::time in the cell, which the clocks of the nodes
///   observe. With `needs_current_value`, it returns 0.
///
/// **A write replaces every value that its writer has seen**, whatever the values are. Erases, sessions and the
/// catalogue of maps and tables rely on this. With a total order and without `needs_current_value`, the cell with the
/// later time must therefore win. To let values decide, give conflict::VectorClock a merge function.
///
/// **Optional members**
///
/// - A policy that provides `Capability::expires` has the members of kvilt::ext::ExpiresWithoutLeader.
/// - A policy whose stamps grow over time has the members of kvilt::ext::Prunes.
/// - `using Clock` selects the source of WriteStamp::time, clocks::Hybrid by default. The clock is configured by
///   `Options` if they convert to clocks::Options. The other members never see the options.
/// - `constexpr bool newest_wins = true` lets a replica store a cell without reading the current one if it is later
///   than all cells on that replica.
///
/// To test a policy, use the checks in `<kvilt/testing/laws/conflict.hpp>`. docs/policies/conflict.md has a complete
/// example.
template <class C>
concept ConflictPolicy = detail::is_conflict_policy<C, false>();

namespace detail {

// Like ConflictPolicy, but fails to compile with a sentence that names the unmet requirement.
template <class C>
concept CheckedConflict = ConflictPolicy<C> || is_conflict_policy<C, true>();

} // namespace detail

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
