// Counters and sets that several nodes may change at the same time: no change is lost, and none counts twice. Use them
// through <kvilt/ring/crdt.hpp>.
// docs/policies/conflict.md, docs/formats/stamps.md
#pragma once

#include <kvilt/conflict/vector_clock.hpp>
#include <kvilt/core/consistency_level.hpp>
#include <kvilt/detail/conflict/crdt_parts.hpp>

#include <algorithm>
#include <optional>
#include <string>
#include <type_traits>
#include <vector>

namespace kvilt::conflict {

// A write is an operation, such as "add 3", which one replica carries out on the cell that it has. Counters and sets
// are stored as siblings of a VectorClock: one for each item of a set, and one for what each node has added to a
// counter. So the join is that of VectorClock. A plain read returns the sum as a std::int64_t, or the items as a
// std::vector<std::string>.
// Provides: nothing. Needs: replicated.
// Source: Shapiro et al. 2011 (PN-counter); Bieniusa et al. 2012 (observed-remove set without tombstones).
struct Crdt : VectorClock<> {
    using Siblings = VectorClock<>;
    static constexpr std::string_view name = "conflict::Crdt";
    static constexpr std::string_view format = "crdt/1";
    static constexpr Capabilities provides{};

    // Makes a plain put an error at compile time.
    struct PutOptions {
        template <class None = void>
        PutOptions() {
            static_assert(
                !std::is_void_v<None>,
                "kvilt: a store with conflict::Crdt has counters and sets, and a plain put would replace what "
                "others have added. Include <kvilt/ring/crdt.hpp> and use kvilt::Counters or kvilt::Sets.");
        }
        std::string context{};
        ConsistencyLevel level = ConsistencyLevel::standard;
        bool sync = false;
    };

    // ---- operations, to be passed as the value of a write

    static std::string add(std::int64_t amount) {
        std::string operation(1, '+');
        coding::append(operation, amount);
        return operation;
    }
    static std::string insert(Bytes item) { return std::string(1, 'i').append(item); }
    // Removes the item as far as the cell `seen` has it. `seen` must have been read after the ring was in
    // `fence_epoch`. Errc::conflict if there was a fence since: read again.
    static std::string remove(Bytes item, const Cell& seen, std::uint64_t fence_epoch) {
        std::string operation(1, 'r');
        coding::append_varint(operation, fence_epoch);
        coding::append_length_prefixed(operation, item);
        coding::append_length_prefixed(operation, seen.stamp);
        return operation.append(seen.value);
    }

    // ---- results

    // Errc::incompatible: the cell is a set.
    static Result<void> check_counter(const Cell& cell) { return check_type(cell, detail::CounterPart::type); }
    // Errc::incompatible: the cell is a counter.
    static Result<void> check_set(const Cell& cell) { return check_type(cell, detail::ItemPart::type); }

    static std::int64_t count(const Cell& cell) {
        std::uint64_t sum = 0;
        Siblings::for_each_value(cell, [&sum](Bytes sibling) {
            if (const auto part = detail::CounterPart::read(sibling)) sum += part->total;
        });
        return static_cast<std::int64_t>(sum);
    }
    // In the order of their bytes, which lie in the cell.
    static std::vector<Bytes> items(const Cell& cell) {
        std::vector<Bytes> items;
        Siblings::for_each_value(cell, [&items](Bytes sibling) {
            if (const auto item = detail::ItemPart::read(sibling)) items.push_back(*item);
        });
        std::sort(items.begin(), items.end());
        items.erase(std::unique(items.begin(), items.end()), items.end()); // inserted at several nodes
        return items;
    }

    static std::size_t values(const Cell& cell) noexcept { return Siblings::values(cell) == 0 ? 0 : 1; }
    // Encodes the value as ValueCodec does.
    template <class Visit>
    static void for_each_value(const Cell& cell, Visit&& visit) {
        if (values(cell) == 0) return;
        std::string value;
        if (const std::vector<Bytes> all = items(cell); !all.empty()) {
            coding::append(value, strings_schema);
            coding::append_varint(value, all.size());
            for (const Bytes item : all) coding::append_length_prefixed(value, item);
        } else {
            coding::append(value, integer_schema);
            coding::append(value, count(cell));
        }
        visit(Bytes(value));
    }

    static Result<Cell> write(const Cell* present, Bytes context, const WriteStamp& by, Kind kind, Bytes value,
                              std::string& scratch) {
        if (kind == Kind::tombstone) return Siblings::write(present, context, by, kind, value, scratch);
        const Cell there = present != nullptr ? *present : Cell{};
        const Bytes argument = value.substr(std::min<std::size_t>(value.size(), 1));
        if (value.starts_with('+') && argument.size() == sizeof(std::int64_t))
            return add(there, coding::load<std::uint64_t>(argument.data()), by, scratch);
        if (value.starts_with('i')) return insert(there, argument, by, scratch);
        if (value.starts_with('r')) return remove(there, argument, by, scratch);
        return failure(Errc::invalid_argument, "write",
                       "this is no operation on a counter or a set: use kvilt::Counters or kvilt::Sets");
    }

    // ---- purges

    // A node begins a new part of a counter after each crash. If a counter has more parts than this, purges add them
    // up, and nodes change no parts of earlier fence epochs.
    static constexpr std::size_t counter_parts_max = 8;

    static bool needs_pruning(const Cell& cell) { return has_many_parts(cell) || Siblings::needs_pruning(cell); }
    // Also replaces the parts of a counter that no node can change any more, since every node is in `fence_epoch` or a
    // later one, by their sum. The sum is the same on each replica, and replaces these parts wherever they meet.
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
                                     stamp_bytes_max, value_bytes_max, scratch);
    }

private:
    static constexpr detail::Actor sums = 0; // the author of sums: no node, because incarnations begin with 1
    static constexpr std::uint32_t integer_schema = 0x01d2b85f;
    static constexpr std::uint32_t strings_schema = 0x1bbf5bb7;

    static bool has_many_parts(const Cell& cell) {
        std::size_t parts = 0;
        Siblings::for_each_value(cell, [&](Bytes sibling) { parts += sibling.starts_with(detail::CounterPart::type); });
        return parts > counter_parts_max;
    }

    static Result<Cell> add(const Cell& there, std::uint64_t amount, const WriteStamp& by, std::string& scratch) {
        KVILT_TRY(check_type(there, detail::CounterPart::type));
        // Adds to the part of this node, which no other node replaces, so nothing is lost. But a purge that is under
        // way may have added up parts of earlier fence epochs, if there are many.
        const bool all_epochs = !has_many_parts(there);
        const detail::Actor own = detail::actor_of(by.node, by.incarnation);
        detail::CounterPart part{.fence_epoch = by.fence_epoch, .total = amount};
        const auto is_own = [&](const detail::JoinedSibling& old) {
            const auto counted = detail::CounterPart::read(old.value);
            return old.actor == own && counted && (all_epochs || counted->fence_epoch == by.fence_epoch);
        };
        const auto add_own = [&](const detail::JoinedSibling& old) {
            if (is_own(old)) part.total += detail::CounterPart::read(old.value)->total;
            return false;
        };
        detail::JoinSummary ignored;
        detail::JoinWithout<detail::JoinSummary, decltype(add_own)> visitor{ignored, add_own};
        detail::visit_join(detail::JoinInput(there), detail::JoinInput(Bytes()), {}, visitor);
        return replace(there, part.bytes(), by, is_own, scratch);
    }

    // Replaces an item that is there, so that it survives a concurrent remove whose author has seen only the old one.
    static Result<Cell> insert(const Cell& there, Bytes item, const WriteStamp& by, std::string& scratch) {
        KVILT_TRY(check_type(there, detail::ItemPart::type));
        const auto is_same = [item](const detail::JoinedSibling& old) {
            return detail::ItemPart::read(old.value) == item;
        };
        return replace(there, detail::ItemPart::bytes(item), by, is_same, scratch);
    }

    // This replica may lack some of what the client has seen, so it first joins that.
    static Result<Cell> remove(const Cell& there, Bytes operation, const WriteStamp& by, std::string& scratch) {
        coding::Reader reader(operation);
        const std::uint64_t fence_epoch = reader.varint();
        const Bytes item = reader.length_prefixed();
        const Bytes stamp = reader.length_prefixed();
        const Cell seen{Kind::put, stamp, reader.rest()};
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

    // Writes a new sibling in the place of those for which replaces(JoinedSibling) is true.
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
                       type == detail::CounterPart::type ? "the key has a set, no counter: use another key"
                                                         : "the key has a counter, no set: use another key");
    }
};

} // namespace kvilt::conflict
