// The conflict policy for replicated counters and sets. Include <kvilt/ring/crdt.hpp> to use it.
// See docs/policies/conflict.md and docs/formats/stamps.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/conflict/vector_clock.hpp>
#include <kvilt/detail/conflict/crdt_parts.hpp>

#include <algorithm>
#include <optional>
#include <string>
#include <type_traits>
#include <vector>

namespace kvilt::inline KVILT_ABI::conflict {

/// Stores counters and sets as conflict-free replicated data types (CRDTs), so that concurrent updates are neither lost
/// nor applied twice. Access them through kvilt::Counters and kvilt::Sets.
///
/// Each write is an operation, such as "add 3", which one replica applies to its current cell. The state is stored as
/// the siblings of a VectorClock, whose join this policy inherits: a set has one sibling per item, and a counter has
/// one *part* for each node's subtotal. A plain read returns a counter as a `std::int64_t` and a set as a
/// `std::vector<std::string>`. Plain puts do not compile.
///
/// Sources: Shapiro et al., "Conflict-free Replicated Data Types", 2011 (PN-counter); Bieniusa et al., "An Optimized
/// Conflict-free Replicated Set", 2012 (observed-remove set without tombstones).
struct Crdt : VectorClock<> {
    /// A copy cannot store values as they are, because every write must be a counter or set operation.
    static void copied_counter(const Cell&) = delete;

    /// The underlying policy, whose siblings hold the set items and counter parts.
    using Siblings = VectorClock<>;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "conflict::Crdt";
    /// The identifier of the on-disk format, which a store records at creation and checks on every open.
    static constexpr std::string_view format = "crdt/1";
    /// Readers never see siblings, and counters and sets have no TTL, so this policy adds no capabilities.
    static constexpr Capabilities provides{};

    /// Turns a plain `put()`, which would overwrite other nodes' updates, and `erase()` into compile-time errors.
    struct PutCheck {
        /// Fails to compile, with a message that points to Counters and Sets.
        template <class None = void>
        PutCheck() {
            static_assert(!std::is_void_v<None>,
                          "kvilt: a store with conflict::Crdt holds counters and sets, so it has no plain put() or "
                          "erase(). Include <kvilt/ring/crdt.hpp> and use kvilt::Counters or kvilt::Sets.");
        }
    };

    // ---- Operations, which are passed as the value of a write

    /// Encodes an operation that adds `amount` to a counter.
    ///
    /// `seen` is a recent read of the counter. It keeps a replica that has missed an erase from adding to the old sum.
    static std::string add(std::int64_t amount, const Cell& seen = {}) {
        std::string operation(1, '+');
        detail::coding::append(operation, amount);
        if (!seen.stamp.empty()) detail::coding::append_length_prefixed(operation, seen.stamp);
        operation.append(seen.value);
        return operation;
    }

    /// Encodes an operation that inserts `item` into a set.
    static std::string insert(Bytes item) { return std::string(1, 'i').append(item); }

    /// Encodes an operation that removes `item` from a set. It cancels only the inserts that appear in the cell `seen`.
    ///
    /// `fence_epoch` must have been obtained before `seen` was read. If the ring has since entered a later epoch, the
    /// write fails with `Errc::conflict` and the set must be read again.
    static std::string remove(Bytes item, const Cell& seen, std::uint64_t fence_epoch) {
        std::string operation(1, 'r');
        detail::coding::append_varint(operation, fence_epoch);
        detail::coding::append_length_prefixed(operation, item);
        detail::coding::append_length_prefixed(operation, seen.stamp);
        return operation.append(seen.value);
    }

    // ---- Reading

    /// Checks that `cell` is empty or holds a counter.
    /// @retval Errc::incompatible The cell holds a set.
    static Result<void> check_counter(const Cell& cell) { return check_type(cell, detail::CounterPart::type); }

    /// Checks that `cell` is empty or holds a set.
    /// @retval Errc::incompatible The cell holds a counter.
    static Result<void> check_set(const Cell& cell) { return check_type(cell, detail::ItemPart::type); }

    /// Returns the value of a counter, which is the sum of its parts modulo 2^64.
    static std::int64_t count(const Cell& cell) {
        std::uint64_t sum = 0;
        Siblings::for_each_value(cell, [&sum](Bytes sibling) {
            if (const auto part = detail::CounterPart::read(sibling)) sum += part->total;
        });
        return static_cast<std::int64_t>(sum);
    }

    /// Returns the distinct items of a set in byte order. The views point into `cell`.
    static std::vector<Bytes> items(const Cell& cell) {
        std::vector<Bytes> items;
        Siblings::for_each_value(cell, [&items](Bytes sibling) {
            if (const auto item = detail::ItemPart::read(sibling)) items.push_back(*item);
        });
        std::sort(items.begin(), items.end());
        items.erase(std::unique(items.begin(), items.end()),
                    items.end()); // several nodes may have inserted the same item
        return items;
    }

    /// Returns 0 for an empty cell and 1 otherwise, because readers see a counter or set as a single value.
    static std::size_t values(const Cell& cell) noexcept { return Siblings::values(cell) == 0 ? 0 : 1; }

    /// Calls `visit(Bytes)` once with the counter or set, encoded as ValueCodec would encode it. Does nothing for an
    /// empty cell.
    template <class Visit>
    static void for_each_value(const Cell& cell, Visit&& visit) {
        if (values(cell) == 0) return;
        std::string value;
        if (const std::vector<Bytes> all = items(cell); !all.empty()) {
            detail::coding::append(value, strings_schema);
            detail::coding::append_varint(value, all.size());
            for (const Bytes item : all) detail::coding::append_length_prefixed(value, item);
        } else {
            detail::coding::append(value, integer_schema);
            detail::coding::append(value, count(cell));
        }
        visit(Bytes(value));
    }

    /// Applies the operation encoded in `value` to the current cell. An erase is handled by VectorClock::write().
    ///
    /// @retval Errc::invalid_argument `value` is not a valid operation, or the context of an erase is malformed.
    /// @retval Errc::incompatible The operation is for a counter but the key holds a set, or vice versa.
    /// @retval Errc::conflict A removal is based on a read from before the last purge, or an erase has no valid
    ///   context.
    /// @retval Errc::full The set has too many items, or the counter has too many parts.
    static Result<Cell> write(const Cell* present, Bytes context, const WriteStamp& by, RecordKind kind, Bytes value,
                              std::string& scratch) {
        if (kind == RecordKind::tombstone) return Siblings::write(present, context, by, kind, value, scratch);
        const Cell there = present != nullptr ? *present : Cell{};
        const Bytes argument = value.substr(std::min<std::size_t>(value.size(), 1));
        if (value.starts_with('+') && argument.size() >= sizeof(std::int64_t)) return add(there, argument, by, scratch);
        if (value.starts_with('i')) return insert(there, argument, by, scratch);
        if (value.starts_with('r')) return remove(there, argument, by, scratch);
        return failure(Errc::invalid_argument, "write",
                       "the value is not a counter or set operation: use kvilt::Counters or kvilt::Sets");
    }

    // ---- Pruning

    /// The number of parts above which a purge merges the old parts of a counter into one.
    ///
    /// Parts accumulate because a node starts a new part after each crash. While a counter exceeds this limit, nodes do
    /// not update its parts from earlier fence epochs, because a purge may be merging them.
    static constexpr std::size_t counter_parts_max = 8;

    /// Returns whether the cell is a counter with too many parts, or has a version vector that needs pruning.
    static bool needs_pruning(const Cell& cell) { return has_many_parts(cell) || Siblings::needs_pruning(cell); }

    /// Prunes the version vector, and consolidates a counter that has too many parts.
    ///
    /// The parts from epochs before `fence_epoch` are replaced by their sum. The sum is identical on every replica, and
    /// supersedes those parts in any later join. Every node must already have reached `fence_epoch`, which guarantees
    /// that the replaced parts can no longer change.
    static Cell pruned(const Cell& cell, std::string& scratch, std::uint64_t fence_epoch = 0) {
        const auto final_part = [fence_epoch](Bytes sibling) {
            const auto part = detail::CounterPart::read(sibling);
            return part && part->fence_epoch < fence_epoch ? part : std::nullopt;
        };
        detail::CounterPart sum;
        std::size_t parts = 0;
        Siblings::for_each_value(cell, [&](Bytes sibling) {
            const auto part = final_part(sibling);
            sum.total += part ? part->total : 0;
            parts += part.has_value();
        });
        if (parts < 2 || !has_many_parts(cell)) return Siblings::pruned(cell, scratch);
        std::string stamp;
        const Cell shorter = Siblings::pruned(cell, stamp);
        const std::string bytes = sum.bytes();
        const std::uint64_t last = detail::counter_of(detail::StampParts(shorter.stamp).vector, sums);
        const detail::NewSibling added{.actor = sums, .counter = std::max(last + 1, fence_epoch), .value = bytes};
        const auto is_final = [&](const detail::JoinedSibling& old) { return final_part(old.value).has_value(); };
        return *detail::join_without(detail::JoinInput(shorter), detail::JoinInput(Bytes()), added, is_final,
                                     ext::stamp_bytes_max, value_bytes_max, scratch);
    }

private:
    static constexpr detail::Actor sums = 0; // owns consolidated parts; never a node, whose incarnations start at 1
    static constexpr std::uint32_t integer_schema = 0x01d2b85f;
    static constexpr std::uint32_t strings_schema = 0x1bbf5bb7;

    static bool has_many_parts(const Cell& cell) {
        std::size_t parts = 0;
        Siblings::for_each_value(cell, [&](Bytes sibling) { parts += sibling.starts_with(detail::CounterPart::type); });
        return parts > counter_parts_max;
    }

    static Result<Cell> add(const Cell& there, Bytes operation, const WriteStamp& by, std::string& scratch) {
        detail::coding::Reader reader(operation);
        const auto amount = reader.fixed<std::uint64_t>();
        Cell seen;
        if (!reader.rest().empty()) {
            seen.stamp = reader.length_prefixed();
            seen.value = reader.rest();
            if (!reader.ok() || !well_formed(seen))
                return failure(Errc::invalid_argument, "write", "an operation on a counter is malformed");
        }
        KVILT_TRY(check_type(there, detail::CounterPart::type));
        // Add to this node's own part of the counter. No other node replaces that part, so no update is lost. If the
        // counter has many parts, leave this node's parts from earlier fence epochs alone, because a running purge may
        // already have consolidated them.
        const bool all_epochs = !has_many_parts(there);
        const detail::Actor own = detail::actor_of(by.node, by.incarnation);
        detail::CounterPart part{.fence_epoch = by.fence_epoch, .total = amount};
        const auto is_own = [&](const detail::JoinedSibling& old) {
            const auto counted = detail::CounterPart::read(old.value);
            return old.actor == own && counted && (all_epochs || counted->fence_epoch == by.fence_epoch);
        };
        const auto add_own = [&](const detail::JoinedSibling& old) {
            if (old.in_a && is_own(old)) part.total += detail::CounterPart::read(old.value)->total;
            return false;
        };
        detail::JoinSummary ignored;
        detail::JoinWithout<detail::JoinSummary, decltype(add_own)> visitor{ignored, add_own};
        detail::visit_join(detail::JoinInput(there), detail::JoinInput(seen), {}, visitor);
        return replace(there, part.bytes(), by, is_own, scratch);
    }

    // Inserting an existing item gives it a new dot, so that it survives a concurrent remove that saw only the old dot.
    static Result<Cell> insert(const Cell& there, Bytes item, const WriteStamp& by, std::string& scratch) {
        KVILT_TRY(check_type(there, detail::ItemPart::type));
        const auto is_same = [item](const detail::JoinedSibling& old) {
            return detail::ItemPart::read(old.value) == item;
        };
        return replace(there, detail::ItemPart::bytes(item), by, is_same, scratch);
    }

    // Removes an item. The operation carries the cell that the client read. That cell is joined with the stored cell
    // first, because this replica may have missed some of the writes that the client saw.
    static Result<Cell> remove(const Cell& there, Bytes operation, const WriteStamp& by, std::string& scratch) {
        detail::coding::Reader reader(operation);
        const std::uint64_t fence_epoch = reader.varint();
        const Bytes item = reader.length_prefixed();
        const Bytes stamp = reader.length_prefixed();
        const Cell seen{RecordKind::put, stamp, reader.rest()};
        if (!reader.ok() || !well_formed(seen))
            return failure(Errc::invalid_argument, "write", "an operation on a set is malformed");
        if (fence_epoch < by.fence_epoch)
            return failure(Errc::conflict, "write",
                           "the set was read before a purge, which may have forgotten removed items; read it again");
        const auto is_removed = [item](const detail::JoinedSibling& old) {
            return old.in_b && detail::ItemPart::read(old.value) == item;
        };
        return checked(detail::join_without(detail::JoinInput(there), detail::JoinInput(seen), {}, is_removed,
                                            erased_stamp_bytes_max, value_bytes_max, scratch));
    }

    // Adds a sibling that replaces every existing sibling for which replaces(JoinedSibling) returns true.
    template <class Replaces>
    static Result<Cell> replace(const Cell& there, const std::string& value, const WriteStamp& by,
                                const Replaces& replaces, std::string& scratch) {
        const detail::Actor own = detail::actor_of(by.node, by.incarnation);
        const std::uint64_t given = std::max(detail::counter_of(detail::StampParts(there.stamp).vector, own), by.time);
        const detail::NewSibling added{.actor = own, .counter = given + 1, .value = value};
        return checked(detail::join_without(detail::JoinInput(there), detail::JoinInput(Bytes()), added, replaces,
                                            written_stamp_bytes_max, siblings_value_bytes_max, scratch));
    }

    static Result<Cell> checked(const std::optional<Cell>& cell) {
        if (cell) return *cell;
        return failure(Errc::full, "write",
                       "the set has too many items, or the counter too many parts: divide the set among several keys; "
                       "for a counter, start the nodes that are down and call repair()");
    }

    static Result<void> check_type(const Cell& there, char type) {
        bool other = false;
        Siblings::for_each_value(there, [&](Bytes sibling) { other = other || !sibling.starts_with(type); });
        if (!other) return {};
        return failure(Errc::incompatible, "use key",
                       type == detail::CounterPart::type ? "the key holds a set, not a counter: use another key"
                                                         : "the key holds a counter, not a set: use another key");
    }
};

} // namespace kvilt::inline KVILT_ABI::conflict

#include <kvilt/detail/core/restore_macros.def>
