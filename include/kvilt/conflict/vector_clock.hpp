// Vector clock conflict resolution, which keeps concurrent writes as siblings.
// See docs/policies/conflict.md and docs/formats/stamps.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/conflict/concept.hpp>
#include <kvilt/core/write_options.hpp>
#include <kvilt/detail/conflict/vector_clock_join.hpp>

#include <optional>
#include <span>
#include <type_traits>
#include <vector>

namespace kvilt::inline KVILT_ABI::conflict {

/// A type whose static `merge()` function combines concurrent values into one, for use with VectorClock.
///
/// The merge must be commutative, associative and idempotent. `<kvilt/testing/laws/merge.hpp>` can test these
/// properties.
template <class M>
concept MergeFunction = requires(std::span<const Bytes> siblings) {
    { M::merge(siblings) } -> std::same_as<std::string>;
};

/// Tracks causality with dotted version vectors and keeps concurrent writes as siblings, so that no acknowledged write
/// is lost.
///
/// To change a key, call `update()`, or pass the context from `fetch()` to a write. The write replaces only the values
/// that were read. A put without a context is allowed, and adds a sibling if the key already has a value.
///
/// Each stamp holds a version vector of all known writes, plus a *dot* for each value that identifies the write that
/// created it. The vector has one entry for each incarnation of each node that has written the key. Entries are pruned
/// only once all replicas are known to agree; see needs_pruning().
///
/// Each sibling can have its own time to live (TTL). An expired sibling is removed as if a client had erased it, and
/// the other siblings remain.
///
/// Source: Preguica, Baquero, Almeida, Fonte and Goncalves, "Dotted Version Vectors", 2010 and 2012.
///
/// @tparam Merge A MergeFunction, or `void`. With a merge function, reads return the merge of all siblings, and a write
///   with that read's context replaces them. Without one, `get()` fails with `Errc::siblings` if a key has several
///   values.
template <class Merge = void>
struct VectorClock {
    static_assert(std::is_void_v<Merge> || MergeFunction<Merge>,
                  "kvilt: the Merge of conflict::VectorClock<Merge> must have a function "
                  "`static std::string merge(std::span<const kvilt::Bytes> siblings)`");

    /// This policy has no options.
    using Options = NoOptions;
    /// This policy fills the conflict slot.
    static constexpr Slot slot = Slot::conflict;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "conflict::VectorClock";
    /// The identifier of the on-disk format. It does not depend on `Merge`, which can change between opens.
    static constexpr std::string_view format = "vector_clock/1";
    /// Whether siblings are merged for readers.
    static constexpr bool merges = !std::is_void_v<Merge>;
    /// Values can have a TTL. Reads can return siblings, unless there is a merge function.
    static constexpr Capabilities provides = Capability::expires | Capabilities{Capability::siblings}.when(!merges);
    /// This policy requires a replicated store.
    static constexpr Capabilities needs{Capability::replicated};
    /// Concurrent writes are not ordered; both are kept.
    static constexpr bool total_order = false;
    /// The minimum size of a stamp in bytes. Stamps grow with the number of writers and siblings.
    static constexpr std::size_t stamp_bytes = 1;
    /// A write must run on a replica, because it extends the stored version vector.
    static constexpr bool needs_current_value = true;
    /// Always succeeds, because there is nothing to check.
    static Result<void> validate(const Options&) { return {}; }

    /// A ring marks its manifest before it stores the first TTL, because releases up to 0.11 cannot read deadlines.
    static constexpr bool marks_first_ttl = true;

    /// The maximum number of siblings that a key can have after a put.
    ///
    /// A join is not allowed to fail, so this limit and the following ones restrict each write to a fraction of what a
    /// record can hold. That leaves room to join the cells of eight nodes that accepted writes independently.
    static constexpr std::size_t siblings_max = 100;

    /// The maximum total size of a key's siblings after a put: 128 MiB.
    static constexpr std::size_t siblings_value_bytes_max = value_bytes_max / 8;

    /// The maximum size of a stamp after a put, in bytes. This limit leaves extra room in the record, because a later
    /// join can lengthen the varints that encode the dots.
    static constexpr std::size_t written_stamp_bytes_max = ext::stamp_bytes_max / 16;

    /// The maximum size of a stamp after an erase, in bytes. It is higher than the limit for puts, so that a key that
    /// has reached that limit can still be erased.
    static constexpr std::size_t erased_stamp_bytes_max = ext::stamp_bytes_max / 2;

    /// A stamp needs pruning once its version vector has more than this many idle entries, which are entries that no
    /// current sibling refers to. A key written by three nodes reaches this limit after each node has crashed about ten
    /// times.
    static constexpr std::size_t idle_entries_max = 32;

    /// Merges two cells, keeping every sibling that neither cell has superseded. Allocates only if neither cell covers
    /// the other and `scratch` is too small for the result.
    static Cell join(const Cell& a, const Cell& b, std::string& scratch) {
        if (a.stamp == b.stamp && a.value == b.value) return a;
        const detail::JoinInput left(a), right(b);
        const detail::JoinSummary summary = detail::summarize_join(left, right);
        if (summary.equals_a) return a;
        if (summary.equals_b) return b;
        return detail::write_join(left, right, {}, summary, scratch);
    }

    /// Returns whether `a` already reflects every write in `b`.
    static bool covers(const Cell& a, const Cell& b) noexcept {
        return detail::summarize_join(detail::JoinInput(a), detail::JoinInput(b)).equals_a;
    }

    /// Returns the number of siblings, which is 0 for a tombstone.
    static std::size_t values(const Cell& cell) noexcept {
        std::size_t count = 0;
        for_each_value(cell, [&count](Bytes) noexcept { ++count; });
        return count;
    }

    /// Calls `visit(Bytes)`, or `visit(Bytes, Deadline)` if possible, for each sibling, in the same order on every
    /// node.
    template <class Visit>
    static void for_each_value(const Cell& cell, Visit&& visit) {
        for (detail::SiblingCursor at = siblings_of(cell); !at.done(); at.next())
            if constexpr (std::is_invocable_v<Visit&, Bytes, Deadline>)
                visit(at.value(), at.sibling().deadline);
            else
                visit(at.value());
    }

    /// Returns the time at which the first sibling expires, or `no_deadline` if none of them has a TTL.
    static Deadline deadline(const Cell& cell) noexcept {
        Deadline first = no_deadline;
        for (detail::SiblingCursor at = siblings_of(cell); !at.done(); at.next())
            first = std::min(first, at.sibling().deadline);
        return first;
    }

    /// Returns the time at which the last sibling expires: `no_deadline` if one of them has no TTL, or 0 for a
    /// tombstone.
    static Deadline last_deadline(const Cell& cell) noexcept {
        Deadline last = 0;
        for (detail::SiblingCursor at = siblings_of(cell); !at.done(); at.next())
            last = std::max(last, at.sibling().deadline);
        return last;
    }

    /// Returns `cell` without the siblings that have expired at `now`, which must be less than `no_deadline`.
    ///
    /// The version vector still covers their dots, so no later join can restore them. The result points into `scratch`.
    static Cell expired(const Cell& cell, Deadline now, std::string& scratch) {
        scratch.clear();
        detail::coding::append_length_prefixed(scratch, detail::StampParts(cell.stamp).vector);
        for (detail::SiblingCursor at = siblings_of(cell); !at.done(); at.next())
            if (at.sibling().deadline > now) detail::append_dot(scratch, at.index(), at.behind(), at.sibling());
        const std::size_t stamp = scratch.size();
        for (detail::SiblingCursor at = siblings_of(cell); !at.done(); at.next())
            if (at.sibling().deadline > now) scratch.append(at.value());
        return {RecordKind::put, Bytes(scratch).substr(0, stamp), Bytes(scratch).substr(stamp)};
    }

    /// Returns the cell's version vector, which a write must present in order to replace the cell's values.
    static std::string context(const Cell& cell) { return std::string(detail::StampParts(cell.stamp).vector); }
    /// Always returns 0, because vector clocks do not use physical time.
    static std::uint64_t time(const Cell&) noexcept { return 0; }
    /// Returns whether `cell` has a valid version vector, dots and values.
    static bool well_formed(const Cell& cell) noexcept { return detail::well_formed_cell(cell); }

    /// Applies a write to the current cell, replacing the siblings that `context` covers.
    ///
    /// A put adds one sibling, and an erase adds none. `by.time` must be at least as high as every counter that this
    /// incarnation of the node has used for the key, even if the node has since forgotten the key. The engine's
    /// sequence number meets this requirement, and 0 is sufficient if tombstones are never dropped.
    ///
    /// @retval Errc::invalid_argument The context is malformed, or the siblings would exceed #siblings_value_bytes_max.
    /// @retval Errc::conflict The context refers to a write that this node never made, or the write is an erase without
    ///   a context and the key has a value.
    /// @retval Errc::siblings The key would have more than #siblings_max siblings.
    /// @retval Errc::full The stamp would be too large, or this node's write counter for the key is exhausted.
    static Result<Cell> write(const Cell* present, Bytes context, const WriteStamp& by, RecordKind kind, Bytes value,
                              std::string& scratch) {
        if (!detail::well_formed_vector(context))
            return failure(
                Errc::invalid_argument, "write",
                "the context does not come from a read; pass the context of a read unchanged, or leave it empty");
        const Cell there = present != nullptr ? *present : Cell{};
        const detail::Actor own = detail::actor_of(by.node, by.incarnation);
        const std::uint64_t given = std::max(detail::counter_of(detail::StampParts(there.stamp).vector, own), by.time);
        if (const std::uint64_t told = detail::counter_of(context, own); told > given)
            return failure(Errc::conflict, "write",
                           "the context contains write " + std::to_string(told) + " of node " +
                               std::to_string(by.node.number) + ", but that node has made at most " +
                               std::to_string(given) + "; read again and write with the context of that read");
        if (given >= detail::counter_max)
            return failure(Errc::full, "write",
                           "the write counter of this node for the key is at its limit; use another key");
        if (kind == RecordKind::tombstone && context.empty() && values(there) != 0)
            return failure(Errc::conflict, "erase",
                           "an erase without a context could delete values that were never read; fetch the key and "
                           "pass its context");
        const detail::JoinInput left(there), right(context);
        detail::NewSibling added;
        if (kind == RecordKind::put)
            added = {.actor = own, .counter = given + 1, .value = value, .deadline = by.deadline};
        const detail::JoinSummary summary = detail::summarize_join(left, right, added);
        KVILT_TRY(check_limits(summary, kind));
        return detail::write_join(left, right, added, summary, scratch);
    }

    /// Returns the cell with which a copy from another store writes `siblings`, or a tombstone if there are none.
    ///
    /// All copies count as one writer. The cell uses the counters from `counter`, which must be positive, to `counter +
    /// siblings.size()`, and supersedes every copied cell with lower counters. The result points into `scratch`.
    ///
    /// @retval Errc::invalid_argument The siblings exceed #siblings_value_bytes_max.
    static Result<Cell> copied(std::uint64_t counter, std::span<const std::pair<Bytes, Deadline>> siblings,
                               std::string& scratch) {
        detail::JoinSummary summary;
        for (const auto& sibling : siblings) summary.value_bytes += sibling.first.size();
        KVILT_TRY(check_limits(summary, RecordKind::put));
        scratch.clear();
        detail::coding::append_varint(scratch, detail::entry_bytes(detail::copy_actor, counter + siblings.size()));
        detail::VectorWriter{scratch}.entry(detail::copy_actor, counter + siblings.size(), 0, 0);
        std::size_t behind = siblings.size();
        for (const auto& [sibling, deadline] : siblings) detail::append_dot(scratch, 0, --behind, {sibling, deadline});
        const std::size_t stamp = scratch.size();
        for (const auto& sibling : siblings) scratch.append(sibling.first);
        return Cell{RecordKind::put, Bytes(scratch).substr(0, stamp), Bytes(scratch).substr(stamp)};
    }

    /// Returns the highest counter of a cell that copied() made, or an empty optional if a node has written the cell.
    static std::optional<std::uint64_t> copied_counter(const Cell& cell) noexcept {
        const detail::VectorCursor first(detail::StampParts(cell.stamp).vector);
        return first.actor() == detail::copy_actor ? std::optional(first.counter()) : std::nullopt;
    }

    /// Returns whether the version vector has too many idle entries, which are entries that no sibling refers to.
    ///
    /// Like a tombstone, such an entry keeps a replaced value from reappearing. It can be dropped once all replicas
    /// agree and no older message is still in flight.
    static bool needs_pruning(const Cell& cell) noexcept {
        if (cell.stamp.size() <= 3 * idle_entries_max) return false; // an entry takes at least three bytes
        const std::size_t entries = detail::summarize_join(detail::JoinInput(cell), detail::JoinInput(Bytes())).entries;
        return entries > idle_entries_max + values(cell);
    }

    /// Returns `cell` with the idle entries removed from its version vector. The result points into `scratch` and
    /// `cell`.
    static Cell pruned(const Cell& cell, std::string& scratch) {
        detail::PrunedWriter writer;
        detail::visit_join(detail::JoinInput(cell), detail::JoinInput(Bytes()), {}, writer);
        scratch.clear();
        detail::coding::append_length_prefixed(scratch, writer.vector);
        scratch.append(writer.dots);
        return {RecordKind::put, scratch, cell.value};
    }

    /// Returns the merge of the cell's siblings, which may point into `cell` or `scratch`. The cell must not be a
    /// tombstone.
    static Bytes merged(const Cell& cell, std::string& scratch)
        requires merges
    {
        std::vector<Bytes> siblings;
        for_each_value(cell, [&siblings](Bytes value) { siblings.push_back(value); });
        if (siblings.size() == 1) return siblings.front();
        scratch = Merge::merge(std::span<const Bytes>(siblings));
        return scratch;
    }

private:
    static detail::SiblingCursor siblings_of(const Cell& cell) noexcept {
        return {detail::StampParts(cell.stamp).dots, cell.value};
    }

    static Result<void> check_limits(const detail::JoinSummary& summary, RecordKind kind) {
        const std::size_t bytes_max = kind == RecordKind::put ? written_stamp_bytes_max : erased_stamp_bytes_max;
        if (kind == RecordKind::put && summary.siblings > siblings_max)
            return failure(Errc::siblings, "write",
                           "the key has " + std::to_string(summary.siblings - 1) +
                               " concurrent values that this write does not replace, and at most " +
                               std::to_string(siblings_max) + " are kept; fetch them and write one with their context");
        if (kind == RecordKind::put && summary.value_bytes > siblings_value_bytes_max)
            return failure(Errc::invalid_argument, "write",
                           "the concurrent values of a key are limited to " + std::to_string(siblings_value_bytes_max) +
                               " bytes in total, but would take " + std::to_string(summary.value_bytes) +
                               "; split the value, or fetch them and write one value with their context");
        if (summary.stamp_bytes() > bytes_max)
            return failure(Errc::full, "write",
                           "the vector of the key would have " + std::to_string(summary.entries) +
                               " entries, one for each incarnation of a node that wrote it, and take " +
                               std::to_string(summary.stamp_bytes()) + " bytes of " + std::to_string(bytes_max) +
                               "; call repair() while all nodes are up to prune them");
        return {};
    }
};

} // namespace kvilt::inline KVILT_ABI::conflict

#include <kvilt/detail/core/restore_macros.def>
