// Joins two VectorClock cells. A first pass computes the sizes and checks whether one input already equals the result.
// A new cell is written only if neither does.
#pragma once

#include <kvilt/detail/conflict/vector_clock_cell.hpp>

#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::conflict::detail {

// The sizes of a join, and whether the result equals one of its inputs.
class JoinSummary {
public:
    void entry(Actor actor, std::uint64_t counter, std::uint64_t in_a, std::uint64_t in_b) noexcept {
        equals_a = equals_a && counter == in_a;
        equals_b = equals_b && counter == in_b;
        vector_bytes += entry_bytes(actor, counter);
        ++entries;
        counter_ = counter;
    }
    void sibling(std::uint64_t dot, const Sibling& kept, bool of_a, bool of_b) noexcept {
        equals_a = equals_a && of_a;
        equals_b = equals_b && of_b;
        dots_bytes += dot_bytes(entries - 1, counter_ - dot, kept);
        value = kept.value;
        value_bytes += kept.value.size();
        ++siblings;
    }
    void dropped(bool of_a) noexcept { (of_a ? equals_a : equals_b) = false; }

    std::size_t stamp_bytes() const noexcept { return varint_bytes(vector_bytes) + vector_bytes + dots_bytes; }

    bool equals_a = true;
    bool equals_b = true;
    std::size_t vector_bytes = 0;
    std::size_t dots_bytes = 0;
    std::size_t value_bytes = 0;
    std::size_t entries = 0;
    std::size_t siblings = 0;
    Bytes value{}; // value of the last sibling

private:
    std::uint64_t counter_ = 0;
};

struct VectorWriter {
    std::string& to;

    void entry(Actor actor, std::uint64_t counter, std::uint64_t, std::uint64_t) {
        coding::append_varint(to, actor >> 32);
        coding::append_varint(to, actor & 0xffff'ffff);
        coding::append_varint(to, counter);
    }
    void sibling(std::uint64_t, const Sibling&, bool, bool) noexcept {}
    void dropped(bool) noexcept {}
};

struct DotWriter {
    std::string& to;
    std::size_t entries = 0;
    std::uint64_t counter_now = 0;

    void entry(Actor, std::uint64_t counter, std::uint64_t, std::uint64_t) noexcept {
        ++entries;
        counter_now = counter;
    }
    void sibling(std::uint64_t dot, const Sibling& kept, bool, bool) {
        append_dot(to, entries - 1, counter_now - dot, kept);
    }
    void dropped(bool) noexcept {}
};

struct ValueWriter {
    std::string& to;

    void entry(Actor, std::uint64_t, std::uint64_t, std::uint64_t) noexcept {}
    void sibling(std::uint64_t, const Sibling& kept, bool, bool) { to.append(kept.value); }
    void dropped(bool) noexcept {}
};

// Writes a cell without the vector entries that have no sibling. The second input must be empty.
struct PrunedWriter {
    std::string vector{};
    std::string dots{};
    std::size_t entries = 0;
    Actor actor = no_actor; // the actor whose entry is still pending
    std::uint64_t counter_now = 0;

    void entry(Actor of, std::uint64_t counter, std::uint64_t, std::uint64_t) noexcept {
        actor = of;
        counter_now = counter;
    }
    void sibling(std::uint64_t dot, const Sibling& kept, bool, bool) {
        if (actor != no_actor) {
            VectorWriter{vector}.entry(std::exchange(actor, no_actor), counter_now, 0, 0);
            ++entries;
        }
        append_dot(dots, entries - 1, counter_now - dot, kept);
    }
    void dropped(bool) noexcept {}
};

inline JoinSummary summarize_join(const JoinInput& a, const JoinInput& b, const NewSibling& added = {}) noexcept {
    JoinSummary result;
    visit_join(a, b, added, result);
    return result;
}

// Writes the join to `scratch`. A single sibling is not copied: the result refers to its bytes in the input.
inline Cell write_join(const JoinInput& a, const JoinInput& b, const NewSibling& added, const JoinSummary& summary,
                       std::string& scratch) {
    scratch.clear();
    coding::append_varint(scratch, summary.vector_bytes);
    VectorWriter vector{scratch};
    visit_join(a, b, added, vector);
    DotWriter dots{scratch};
    visit_join(a, b, added, dots);
    const std::size_t stamp = scratch.size();
    if (summary.siblings <= 1) return {RecordKind::put, scratch, summary.value};
    ValueWriter values{scratch};
    visit_join(a, b, added, values);
    return {RecordKind::put, Bytes(scratch).substr(0, stamp), Bytes(scratch).substr(stamp)};
}

} // namespace kvilt::inline KVILT_ABI::conflict::detail
