// Keeps all concurrent writes: a write replaces only the values that its context covers.
// docs/policies/conflict.md, docs/formats/stamps.md
#pragma once

#include <kvilt/conflict/concept.hpp>
#include <kvilt/detail/conflict/vector_clock_join.hpp>

#include <span>
#include <type_traits>
#include <vector>

namespace kvilt::conflict {

// Merges several concurrent values into one. Must be commutative, associative and idempotent; testing/laws/merge.hpp
// tests it.
template <class M>
concept MergeFunction = requires(std::span<const Bytes> siblings) {
    { M::merge(siblings) } -> std::same_as<std::string>;
};

// Dotted version vectors: the stamp holds a vector of all known writes and, for each value, the one write that created
// it. An acknowledged value only vanishes if a write or erase whose context covers it replaces it. The vector has an
// entry for each incarnation of each node that has coordinated a write of the key. Entries are pruned only when all
// replicas are known to agree: see needs_pruning().
// A write without a context is legal: if a value is present, it adds a sibling. With a Merge, readers get the merge of
// all siblings, and a write with the context of that read stores it.
// Provides: siblings, without Merge. Needs: replicated.
// Source: Preguica, Baquero, Almeida, Fonte, Goncalves 2010 and 2012.
template <class Merge = void>
struct VectorClock {
    static_assert(std::is_void_v<Merge> || MergeFunction<Merge>,
                  "kvilt: the Merge of conflict::VectorClock<Merge> must have a function "
                  "`static std::string merge(std::span<const kvilt::Bytes> siblings)`");

    using Options = NoOptions;
    static constexpr Slot slot = Slot::conflict;
    static constexpr std::string_view name = "conflict::VectorClock";
    static constexpr std::string_view format = "vector_clock/1"; // Merge does not affect the format
    static constexpr bool merges = !std::is_void_v<Merge>;
    static constexpr Capabilities provides = merges ? Capabilities{} : Capabilities{Capability::siblings};
    static constexpr Capabilities needs{Capability::replicated};
    static constexpr bool total_order = false;
    static constexpr std::size_t stamp_bytes = 1;
    static constexpr bool needs_current_value = true;
    static Result<void> validate(const Options&) { return {}; }

    // A join cannot fail, so a write may use only a part of what a record can hold. Then the cells of eight nodes that
    // accepted writes independently can always be joined.
    static constexpr std::size_t siblings_max = 100;
    static constexpr std::size_t siblings_value_bytes_max = value_bytes_max / 8;
    // After a join, dots may need longer varints.
    static constexpr std::size_t written_stamp_bytes_max = stamp_bytes_max / 16;
    // Larger, so that a key over its limit can still be erased.
    static constexpr std::size_t erased_stamp_bytes_max = stamp_bytes_max / 2;

    // If more entries than this belong to no sibling, a purge should prune them. Three nodes reach it after ten crashes
    // each.
    static constexpr std::size_t idle_entries_max = 32;

    // Allocates only if neither side covers the other and `scratch` is too small for the result.
    static Cell join(const Cell& a, const Cell& b, std::string& scratch) {
        if (a.stamp == b.stamp && a.value == b.value) return a;
        const detail::JoinInput left(a), right(b);
        const detail::JoinSummary summary = detail::summarize_join(left, right);
        if (summary.equals_a) return a;
        if (summary.equals_b) return b;
        return detail::write_join(left, right, {}, summary, scratch);
    }
    static bool covers(const Cell& a, const Cell& b) noexcept {
        return detail::summarize_join(detail::JoinInput(a), detail::JoinInput(b)).equals_a;
    }

    static std::size_t values(const Cell& cell) noexcept {
        std::size_t count = 0;
        for_each_value(cell, [&count](Bytes) noexcept { ++count; });
        return count;
    }
    template <class Visit>
    static void for_each_value(const Cell& cell, Visit&& visit) {
        for (detail::SiblingCursor at(detail::StampParts(cell.stamp).dots, cell.value); !at.done(); at.next())
            visit(at.value());
    }

    static std::string context(const Cell& cell) { return std::string(detail::StampParts(cell.stamp).vector); }
    static std::uint64_t time(const Cell&) noexcept { return 0; }
    static bool well_formed(const Cell& cell) noexcept { return detail::well_formed_cell(cell); }

    // `by.time` must not be below any counter that this incarnation of the node has used for the key, even if the node
    // has forgotten the key since. The sequence number of its engine meets this; 0 is enough if tombstones are never
    // dropped.
    // An erase leaves only the vector, with an empty set of siblings. Without a context it is refused if a value is
    // present: it would cover nothing, or values that nobody has read.
    static Result<Cell> write(const Cell* present, Bytes context, const WriteStamp& by, Kind kind, Bytes value,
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
        if (kind == Kind::tombstone && context.empty() && values(there) != 0)
            return failure(
                Errc::conflict, "erase",
                "without a context it could erase values that nobody has read; read, then erase with that context");
        const detail::JoinInput left(there), right(context);
        const detail::NewSibling added = kind == Kind::put
                                             ? detail::NewSibling{.actor = own, .counter = given + 1, .value = value}
                                             : detail::NewSibling{};
        const detail::JoinSummary summary = detail::summarize_join(left, right, added);
        KVILT_TRY(check_limits(summary, kind));
        return detail::write_join(left, right, added, summary, scratch);
    }

    // An entry without a sibling keeps a replaced value from coming back, like a tombstone. It is not needed any more
    // once all replicas agree and no older message is in flight. pruned() returns the cell without such entries.
    static bool needs_pruning(const Cell& cell) noexcept {
        if (cell.stamp.size() <= 3 * idle_entries_max) return false; // an entry takes at least three bytes
        const std::size_t entries = detail::summarize_join(detail::JoinInput(cell), detail::JoinInput(Bytes())).entries;
        return entries > idle_entries_max + values(cell);
    }
    static Cell pruned(const Cell& cell, std::string& scratch) {
        detail::PrunedWriter writer;
        detail::visit_join(detail::JoinInput(cell), detail::JoinInput(Bytes()), {}, writer);
        scratch.clear();
        coding::append_length_prefixed(scratch, writer.vector);
        scratch.append(writer.dots);
        return {Kind::put, scratch, cell.value};
    }

    // The value that a reader gets. The cell must not be erased.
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
    static Result<void> check_limits(const detail::JoinSummary& summary, Kind kind) {
        const std::size_t bytes_max = kind == Kind::put ? written_stamp_bytes_max : erased_stamp_bytes_max;
        if (kind == Kind::put && summary.siblings > siblings_max)
            return failure(Errc::siblings, "write",
                           "the key has " + std::to_string(summary.siblings - 1) +
                               " concurrent values that this write does not replace, and at most " +
                               std::to_string(siblings_max) + " are kept; fetch them and write one with their context");
        if (kind == Kind::put && summary.value_bytes > siblings_value_bytes_max)
            return failure(Errc::invalid_argument, "write",
                           "the concurrent values of a key may have " + std::to_string(siblings_value_bytes_max) +
                               " bytes together, and would have " + std::to_string(summary.value_bytes) +
                               "; split the value, or fetch and write one with their context");
        if (summary.stamp_bytes() > bytes_max)
            return failure(Errc::full, "write",
                           "the vector of the key would have " + std::to_string(summary.entries) +
                               " entries, one for each incarnation of a node that wrote it, and take " +
                               std::to_string(summary.stamp_bytes()) + " bytes of " + std::to_string(bytes_max) +
                               "; call repair() while all nodes are up: it prunes them");
        return {};
    }
};

} // namespace kvilt::conflict
