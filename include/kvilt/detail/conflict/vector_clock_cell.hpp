// Reads VectorClock cells in place. A cell holds a version vector and its siblings.
// docs/formats/stamps.md
#pragma once

#include <kvilt/core/node_id.hpp>
#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/core/storage/record.hpp>
#include <kvilt/detail/core/coding.hpp>

#include <algorithm>
#include <bit>
#include <compare>
#include <string>

// stamp   varint bytes of the vector | vector | for each sibling, by dot: varint index, varint behind, varint bytes
// vector  for each actor, ascending: varint node, varint incarnation, varint counter
// value   the siblings, concatenated
// The dot of a sibling is (actor at index, its counter - behind).
// A sibling with a TTL adds `deadline_flag` to its index, and its u64 deadline follows its size.
namespace kvilt::inline KVILT_ABI::conflict::detail {

// Identifies a writer, as node << 32 | incarnation. A node that may have lost writes becomes a new actor.
using Actor = std::uint64_t;
inline constexpr Actor no_actor = ~Actor{0};
inline constexpr std::uint64_t counter_max = ~std::uint64_t{0} >> 1;

constexpr Actor actor_of(NodeId node, std::uint32_t incarnation) noexcept {
    return Actor{node.number} << 32 | incarnation;
}

// The writer of values that were copied from another store. It sorts after every node.
inline constexpr Actor copy_actor = actor_of(NodeId{no_node.number - 1}, 0);

constexpr std::size_t varint_bytes(std::uint64_t value) noexcept {
    return (static_cast<std::size_t>(std::bit_width(value | 1)) + 6) / 7;
}
constexpr std::size_t entry_bytes(Actor actor, std::uint64_t counter) noexcept {
    return varint_bytes(actor >> 32) + varint_bytes(actor & 0xffff'ffff) + varint_bytes(counter);
}

// A stamp is too short to have this many entries, so the flag never collides with an index.
inline constexpr std::uint64_t deadline_flag = 1 << 14;
static_assert(stamp_bytes_max / 3 < deadline_flag);

// One of the concurrent values of a cell.
struct Sibling {
    Bytes value{};
    Deadline deadline = no_deadline;
    friend std::strong_ordering operator<=>(const Sibling&, const Sibling&) = default;
};

constexpr std::size_t dot_bytes(std::uint64_t index, std::uint64_t behind, const Sibling& sibling) noexcept {
    const std::size_t rest = varint_bytes(behind) + varint_bytes(sibling.value.size());
    if (sibling.deadline == no_deadline) return varint_bytes(index) + rest;
    return varint_bytes(index + deadline_flag) + rest + sizeof(Deadline);
}
inline void append_dot(std::string& to, std::uint64_t index, std::uint64_t behind, const Sibling& sibling) {
    const bool expires = sibling.deadline != no_deadline;
    coding::append_varint(to, expires ? index + deadline_flag : index);
    coding::append_varint(to, behind);
    coding::append_varint(to, sibling.value.size());
    if (expires) coding::append(to, sibling.deadline);
}

// Iterates over the entries of a version vector. At the end, the actor is no_actor. Safe on arbitrary input.
class VectorCursor {
public:
    explicit VectorCursor(Bytes vector) noexcept : rest_(vector) { next(); }

    Actor actor() const noexcept { return actor_; }
    std::uint64_t counter() const noexcept { return counter_; }
    std::size_t index() const noexcept { return index_; }

    void next() noexcept {
        ++index_;
        const bool more = !rest_.rest().empty();
        const std::uint64_t node = rest_.varint(), incarnation = rest_.varint();
        counter_ = rest_.varint();
        actor_ = more && rest_.ok() ? node << 32 | incarnation : no_actor;
    }

private:
    coding::Reader rest_;
    Actor actor_ = no_actor;
    std::uint64_t counter_ = 0;
    std::size_t index_ = ~std::size_t{0};
};

// Iterates over the siblings. Safe on arbitrary input.
class SiblingCursor {
public:
    SiblingCursor(Bytes dots, Bytes values) noexcept : dots_(dots), values_(values) { next(); }

    bool done() const noexcept { return done_; }
    std::uint64_t index() const noexcept { return index_; }
    std::uint64_t behind() const noexcept { return behind_; }
    Bytes value() const noexcept { return sibling_.value; }
    const Sibling& sibling() const noexcept { return sibling_; }

    void next() noexcept {
        done_ = dots_.rest().empty();
        index_ = dots_.varint();
        behind_ = dots_.varint();
        sibling_ = {values_.bytes(dots_.varint())};
        if (index_ < deadline_flag) return;
        index_ -= deadline_flag;
        sibling_.deadline = dots_.fixed<Deadline>();
    }

private:
    coding::Reader dots_;
    coding::Reader values_;
    Sibling sibling_{};
    std::uint64_t index_ = 0;
    std::uint64_t behind_ = 0;
    bool done_ = true;
};

// The two parts of a stamp.
struct StampParts {
    explicit StampParts(Bytes stamp) noexcept {
        coding::Reader reader(stamp);
        vector = reader.length_prefixed();
        dots = reader.rest();
    }
    Bytes vector{};
    Bytes dots{};
};

// One input of a join: iterates over its version vector and each actor's siblings. Pass Cell{} for an absent cell.
class JoinInput {
public:
    explicit JoinInput(const Cell& cell) noexcept : JoinInput(StampParts(cell.stamp), cell.value) {}
    explicit JoinInput(Bytes vector) noexcept : vector_(vector), siblings_({}, {}) {}

    Actor actor() const noexcept { return vector_.actor(); }
    std::uint64_t counter(Actor actor) const noexcept { return vector_.actor() == actor ? vector_.counter() : 0; }
    // The counter of the actor's next sibling, or no_dot.
    std::uint64_t dot(Actor actor) const noexcept {
        const bool there = vector_.actor() == actor && !siblings_.done() && siblings_.index() == vector_.index();
        return there ? vector_.counter() - siblings_.behind() : no_dot;
    }
    const Sibling& sibling() const noexcept { return siblings_.sibling(); }
    void next_sibling() noexcept { siblings_.next(); }
    void skip(Actor actor) noexcept {
        if (vector_.actor() == actor) vector_.next();
    }

    static constexpr std::uint64_t no_dot = ~std::uint64_t{0};

private:
    JoinInput(const StampParts& parts, Bytes value) noexcept : vector_(parts.vector), siblings_(parts.dots, value) {}

    VectorCursor vector_;
    SiblingCursor siblings_;
};

// The sibling that a write adds. Its counter is greater than any other for its actor.
struct NewSibling {
    Actor actor = no_actor;
    std::uint64_t counter = 0;
    Bytes value{};
    Deadline deadline = no_deadline;
};

template <class Visit>
void visit_siblings(JoinInput& a, JoinInput& b, Actor actor, Visit& visit) {
    const std::uint64_t in_a = a.counter(actor), in_b = b.counter(actor);
    while (true) {
        const std::uint64_t dot_a = a.dot(actor), dot_b = b.dot(actor), dot = std::min(dot_a, dot_b);
        if (dot == JoinInput::no_dot) return;
        if (dot_a == dot_b) {
            const std::strong_ordering order = a.sibling() <=> b.sibling();
            visit.sibling(dot, order < 0 ? b.sibling() : a.sibling(), order >= 0, order <= 0);
        } else if (dot_a < dot_b) {
            dot > in_b ? visit.sibling(dot, a.sibling(), true, false) : visit.dropped(true);
        } else {
            dot > in_a ? visit.sibling(dot, b.sibling(), false, true) : visit.dropped(false);
        }
        if (dot_a == dot) a.next_sibling();
        if (dot_b == dot) b.next_sibling();
    }
}

// Visits the join of `a`, `b` and `added`, in the order of the stamp format:
//   visit.entry(actor, counter, counter in a, counter in b)
//   visit.sibling(counter of the dot, Sibling, whether `a` has the same sibling, whether `b` has it)
//   visit.dropped(whether it was a sibling of `a`)
// A sibling survives if both inputs have it, or if the other input's vector does not cover its dot. If a faulty node
// has reused a dot for two values, the greater value wins, so that all replicas still converge.
template <class Visit>
void visit_join(JoinInput a, JoinInput b, NewSibling added, Visit& visit) {
    while (true) {
        const Actor actor = std::min({a.actor(), b.actor(), added.actor});
        if (actor == no_actor) return;
        const std::uint64_t in_a = a.counter(actor), in_b = b.counter(actor);
        visit.entry(actor, std::max({in_a, in_b, actor == added.actor ? added.counter : 0}), in_a, in_b);
        visit_siblings(a, b, actor, visit);
        if (actor == added.actor) {
            visit.sibling(added.counter, Sibling{added.value, added.deadline}, false, false);
            added.actor = no_actor;
        }
        a.skip(actor);
        b.skip(actor);
    }
}

// The counter of the actor in a vector; 0 if it has no entry.
inline std::uint64_t counter_of(Bytes vector, Actor actor) noexcept {
    VectorCursor at(vector);
    while (at.actor() < actor) at.next();
    return at.actor() == actor ? at.counter() : 0;
}

// Equal cells must have identical bytes, so that replicas can be compared by checksum. Varints must therefore use their
// shortest encoding.
inline bool read_canonical(coding::Reader& from, std::uint64_t& value) noexcept {
    const std::size_t before = from.rest().size();
    value = from.varint();
    return from.ok() && before - from.rest().size() == varint_bytes(value);
}

inline bool well_formed_vector(Bytes vector) noexcept {
    coding::Reader rest(vector);
    Actor least = 0;
    while (!rest.rest().empty()) {
        std::uint64_t node = 0, incarnation = 0, counter = 0;
        if (!read_canonical(rest, node) || !read_canonical(rest, incarnation) || !read_canonical(rest, counter))
            return false;
        if (node >= no_node.number || incarnation > 0xffff'ffff || counter == 0 || counter > counter_max) return false;
        const Actor actor = node << 32 | incarnation;
        if (actor < least) return false;
        least = actor + 1;
    }
    return true;
}

inline bool well_formed_cell(const Cell& cell) noexcept {
    if (cell.kind != RecordKind::put || cell.stamp.size() > stamp_bytes_max || cell.value.size() > value_bytes_max)
        return false;
    coding::Reader rest(cell.stamp);
    std::uint64_t vector_bytes = 0;
    if (!read_canonical(rest, vector_bytes)) return false;
    const Bytes vector = rest.bytes(vector_bytes);
    if (!rest.ok() || !well_formed_vector(vector)) return false;
    VectorCursor at(vector);
    std::uint64_t value_left = cell.value.size(), last_dot = 0;
    while (!rest.rest().empty()) {
        std::uint64_t index = 0, behind = 0, bytes = 0;
        if (!read_canonical(rest, index) || !read_canonical(rest, behind) || !read_canonical(rest, bytes)) return false;
        if (index >= deadline_flag) {
            index -= deadline_flag;
            if (rest.fixed<Deadline>() == no_deadline || !rest.ok()) return false;
        }
        for (; at.index() < index && at.actor() != no_actor; at.next()) last_dot = 0;
        if (at.index() != index || at.actor() == no_actor || behind >= at.counter()) return false;
        if (at.counter() - behind <= last_dot || bytes > value_left) return false;
        last_dot = at.counter() - behind;
        value_left -= bytes;
    }
    return value_left == 0;
}

} // namespace kvilt::inline KVILT_ABI::conflict::detail
