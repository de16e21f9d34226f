// The counter and set components that conflict::Crdt stores as siblings, and a join that can drop siblings.
// docs/formats/stamps.md
#pragma once

#include <kvilt/detail/conflict/vector_clock_join.hpp>

#include <optional>
#include <string>
#include <type_traits>

namespace kvilt::inline KVILT_ABI::conflict::detail {

// One node's contribution to a counter, and the fence epoch of its last update. Only that node changes it.
struct CounterPart {
    static constexpr char type = 'c';

    std::uint64_t fence_epoch = 0;
    std::uint64_t total = 0; // modulo 2^64, so the sum is correct even if one part overflows

    static std::optional<CounterPart> read(Bytes sibling) noexcept {
        if (!sibling.starts_with(type)) return std::nullopt;
        coding::Reader rest(sibling.substr(1));
        CounterPart part{.fence_epoch = rest.varint()};
        const std::uint64_t zigzag = rest.varint();
        part.total = zigzag >> 1 ^ (0 - (zigzag & 1));
        return rest.done() ? std::optional(part) : std::nullopt;
    }
    std::string bytes() const {
        std::string to(1, type);
        coding::append_varint(to, fence_epoch);
        coding::append_varint(to, total << 1 ^ (0 - (total >> 63)));
        return to;
    }
};

// One item of a set.
struct ItemPart {
    static constexpr char type = 's';

    static std::optional<Bytes> read(Bytes sibling) noexcept {
        return sibling.starts_with(type) ? std::optional(sibling.substr(1)) : std::nullopt;
    }
    static std::string bytes(Bytes item) { return std::string(1, type).append(item); }
};

// A sibling from either or both inputs of a join.
struct JoinedSibling {
    Actor actor = no_actor;
    std::uint64_t counter = 0; // (actor, counter) is the sibling's dot
    Bytes value{};
    bool in_a = false, in_b = false;
};

// Visits a join, omitting the siblings for which drops(JoinedSibling) is true. The version vector still covers their
// dots, so no later join can resurrect them.
template <class Visit, class Drops>
struct JoinWithout {
    Visit& to;
    const Drops& drops;
    Actor actor = no_actor;

    void entry(Actor of, std::uint64_t counter, std::uint64_t in_a, std::uint64_t in_b) {
        actor = of;
        to.entry(of, counter, in_a, in_b);
    }
    void sibling(std::uint64_t counter, const Sibling& joined, bool of_a, bool of_b) {
        const bool added = !of_a && !of_b;
        if (!added && drops(JoinedSibling{actor, counter, joined.value, of_a, of_b})) return to.dropped(of_a);
        to.sibling(counter, joined, of_a, of_b);
    }
    void dropped(bool of_a) { to.dropped(of_a); }
};

// Writes the join of `a`, `b` and `added` to `scratch`, omitting the dropped siblings. Returns std::nullopt if the
// stamp would exceed `stamp_bytes` or the value would exceed `value_bytes`.
template <class Drops>
std::optional<Cell> join_without(const JoinInput& a, const JoinInput& b, const NewSibling& added, const Drops& drops,
                                 std::size_t stamp_bytes, std::size_t value_bytes, std::string& scratch) {
    const auto visit = [&](auto& to) {
        JoinWithout<std::remove_reference_t<decltype(to)>, Drops> visitor{to, drops};
        visit_join(a, b, added, visitor);
    };
    JoinSummary summary;
    visit(summary);
    if (summary.stamp_bytes() > stamp_bytes || summary.value_bytes > value_bytes) return std::nullopt;
    scratch.clear();
    coding::append_varint(scratch, summary.vector_bytes);
    VectorWriter vector{scratch};
    visit(vector);
    DotWriter dots{scratch};
    visit(dots);
    const std::size_t stamp = scratch.size();
    ValueWriter values{scratch};
    visit(values);
    return Cell{RecordKind::put, Bytes(scratch).substr(0, stamp), Bytes(scratch).substr(stamp)};
}

} // namespace kvilt::inline KVILT_ABI::conflict::detail
