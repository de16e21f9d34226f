// Conformance tests for conflict policies.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/testing/detail/laws/conflict_harness.hpp>

#include <functional>
#include <initializer_list>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::testing::laws {

namespace detail {

inline bool lies_in(Bytes part, Bytes whole) noexcept {
    const std::less_equal<const char*> not_above;
    return part.empty() ||
           (not_above(whole.data(), part.data()) && not_above(part.data() + part.size(), whole.data() + whole.size()));
}

inline bool lies_in_one(Bytes part, std::initializer_list<Bytes> places) noexcept {
    return std::any_of(places.begin(), places.end(), [part](Bytes place) { return lies_in(part, place); });
}

template <ConflictPolicy C>
std::vector<std::string> values_of(const Cell& cell) {
    std::vector<std::string> values;
    C::for_each_value(cell, [&values](Bytes value) { values.emplace_back(value); });
    return values;
}

template <ConflictPolicy C>
std::string check_cell(const Cell& cell) {
    std::string scratch;
    if (!C::well_formed(cell)) return "a cell is not well formed";
    if (C::well_formed({RecordKind::tombstone, cell.stamp, cell.value}))
        return "well_formed() accepts a RecordKind::tombstone cell, which the engine would drop";
    if (cell.stamp.size() < C::stamp_bytes) return "a stamp is shorter than stamp_bytes";
    if (C::well_formed({cell.kind, cell.stamp.substr(0, C::stamp_bytes - 1), cell.value}))
        return "well_formed() accepts a stamp that is shorter than stamp_bytes";
    const std::vector<std::string> values = values_of<C>(cell);
    if (values.size() != C::values(cell)) return "values() does not match the number of values visited";
    if (C::total_order && values.size() > 1) return "a cell has siblings although total_order is true";
    if (values.size() > 1 && !KeepsSiblings<C>)
        return "a cell has siblings, but the policy neither declares them nor defines merged()";
    if (!same_cell(C::join(cell, cell, scratch), cell)) return "join is not idempotent";
    if (!C::covers(cell, cell)) return "a cell does not cover itself";
    if constexpr (Prunes<C>)
        if (!values.empty()) {
            const Cell pruned = C::pruned(cell, scratch);
            if (!C::well_formed(pruned) || values_of<C>(pruned) != values) return "pruned() does not keep the values";
        }
    if constexpr (ExpiresWithoutLeader<C>) {
        if (C::deadline(cell) == no_deadline) return {};
        const Cell expired = C::expired(cell, C::deadline(cell), scratch);
        if (!C::well_formed(expired) || C::values(expired) >= values.size() ||
            C::deadline(expired) <= C::deadline(cell))
            return "expired() does not remove the expired values";
        if (!C::covers(expired, cell)) return "the tombstone of an expired value does not cover the value";
        if (C::time(expired) != C::time(cell)) return "the tombstone of an expired value has a different timestamp";
    }
    return {};
}

template <ConflictPolicy C>
std::string check_pair(const Cell& a, const Cell& b) {
    std::string scratch, other_room, third_room(40, '?');
    const Cell ab = C::join(a, b, scratch);
    if (!same_cell(ab, C::join(b, a, other_room))) return "join is not commutative";
    if (!same_cell(ab, C::join(a, b, third_room)))
        return "join() depends on the previous contents of the scratch buffer, which it must overwrite";
    if (!C::well_formed(ab)) return "join() returns a malformed cell";
    if (!lies_in_one(ab.stamp, {a.stamp, b.stamp, scratch}) || !lies_in_one(ab.value, {a.value, b.value, scratch}))
        return "the result of join() points outside its inputs and the scratch buffer";
    if (C::total_order && !same_cell(ab, a) && !same_cell(ab, b))
        return "join() returns neither input although total_order is true";
    if (!same_cell(C::join(ab, a, third_room), ab) || !same_cell(C::join(ab, b, third_room), ab))
        return "joining the result with one of its inputs changes it";
    if (C::covers(a, b) != same_cell(ab, a)) return "covers() disagrees with join()";
    if (!C::covers(ab, a) || !C::covers(ab, b)) return "the result of join() does not cover its inputs";
    if (C::values(a) == 0 && C::covers(a, b) && C::values(ab) != 0)
        return "joining a tombstone with a cell that it covers resurrects a value";
    if (C::time(ab) < std::max(C::time(a), C::time(b)))
        return "the result of join() has an older timestamp than one of its inputs";
    const std::vector<std::string> of_a = values_of<C>(a), of_b = values_of<C>(b);
    for (const std::string& value : values_of<C>(ab))
        if (std::find(of_a.begin(), of_a.end(), value) == of_a.end() &&
            std::find(of_b.begin(), of_b.end(), value) == of_b.end())
            return "join() returns a value that is in neither input";
    return {};
}

template <ConflictPolicy C>
std::string check_triple(const Cell& a, const Cell& b, const Cell& c) {
    std::string rooms[4];
    const Cell left = C::join(C::join(a, b, rooms[0]), c, rooms[1]);
    const Cell right = C::join(a, C::join(b, c, rooms[2]), rooms[3]);
    return same_cell(left, right) ? "" : "join is not associative";
}

// A session remembers the stamps that it has seen, and compares later cells with them.
template <ConflictPolicy C>
std::string check_stamp_alone(const Cell& a, const Cell& b) {
    const bool covers = C::covers(a, b);
    const bool must_agree = covers || (C::total_order && a.stamp != b.stamp);
    if (must_agree && covers != C::covers(a, {b.kind, b.stamp, {}}))
        return "covers() needs the value of its second argument, which a session does not remember";
    return {};
}

// Checks the first write of a key.
template <ConflictPolicy C>
std::string check_first_write() {
    const WriteStamp by{.node = {1},
                        .incarnation = 1,
                        .time = C::needs_current_value ? 7 : 0x7172'7374'f5f6'f7f8U,
                        .deadline = HasDeadlines<C> ? 1'000 : no_deadline};
    std::string scratch, used(40, '?');
    const Result<Cell> put = C::write(nullptr, {}, by, RecordKind::put, "value", scratch);
    if (!put || !C::well_formed(*put) || values_of<C>(*put) != std::vector<std::string>{"value"})
        return "the first put of a key does not store its value";
    if (const Result<Cell> again = C::write(nullptr, {}, by, RecordKind::put, "value", used);
        !again || !same_cell(*again, *put))
        return "write() depends on the previous contents of the scratch buffer, which it must overwrite";
    for (const Bytes value : {Bytes(), Bytes("\0", 1), Bytes("\xff\0\x80", 3)})
        if (const Result<Cell> other = C::write(nullptr, {}, by, RecordKind::put, value, used);
            !other || !C::well_formed(*other) || values_of<C>(*other) != std::vector{std::string(value)})
            return "a put does not store an empty or binary value, such as those of maps and tables";
    if (C::time(*put) != (C::needs_current_value ? 0 : by.time))
        return "time() must return WriteStamp::time, or 0 with needs_current_value";
    if (C::total_order && !C::needs_current_value && !C::context(*put).empty())
        return "context() is not empty, although the ring passes no context to this policy";
    if constexpr (HasDeadlines<C>)
        if (C::deadline(*put) != by.deadline) return "deadline() does not return WriteStamp::deadline";
    const Result<Cell> erase = C::write(nullptr, {}, by, RecordKind::tombstone, {}, scratch);
    if (!erase || !C::well_formed(*erase) || C::values(*erase) != 0) return "an erase does not produce a tombstone";
    return {};
}

// Without the current value and a context, only the time tells which write has seen the other.
template <ConflictPolicy C>
std::string check_later_wins() {
    const auto write = [](std::uint32_t node, std::uint64_t time, Bytes value) {
        std::string scratch;
        const WriteStamp by{.node = {node}, .incarnation = 1, .time = time};
        const RecordKind kind = value.empty() ? RecordKind::tombstone : RecordKind::put;
        return OwnedCell(C::write(nullptr, {}, by, kind, value, scratch).value());
    };
    for (const Bytes earlier : {"", "a", "z"})
        for (const Bytes later : {"", "a", "z"})
            for (const std::uint32_t node : {0U, 2U})
                if (!C::covers(write(node, 0x100, later).cell(), write(1, 0xff, earlier).cell()))
                    return "a later write does not replace an earlier one, which erases, maps and tables rely on";
    return {};
}

} // namespace detail

/// Checks the conflict policy `C` on the given cells of one key. Among other things, `join()` must be idempotent,
/// commutative and associative, and must agree with `covers()`.
///
/// Every triple of samples is joined, so pass at most a few dozen.
///
/// @return An empty string on success; otherwise the violated law.
template <detail::CheckedConflict C>
    requires(C::stamp_bytes != 0)
std::string check_conflict(const std::vector<detail::OwnedCell>& samples) {
    std::string wrong;
    for (const detail::OwnedCell& a : samples) {
        if (wrong = detail::check_cell<C>(a.cell()); !wrong.empty()) return wrong;
        for (const detail::OwnedCell& b : samples)
            if (wrong = detail::check_pair<C>(a.cell(), b.cell()); !wrong.empty()) return wrong;
    }
    for (const detail::OwnedCell& a : samples)
        for (const detail::OwnedCell& b : samples)
            for (const detail::OwnedCell& c : samples)
                if (wrong = detail::check_triple<C>(a.cell(), b.cell(), c.cell()); !wrong.empty()) return wrong;
    for (const detail::OwnedCell& a : samples)
        for (const detail::OwnedCell& b : samples)
            if (wrong = detail::check_stamp_alone<C>(a.cell(), b.cell()); !wrong.empty()) return wrong;
    return {};
}

/// Checks the conflict policy `C` on cells produced by random writes at several simulated replicas.
///
/// In addition to the laws of `join()`, this checks that a write replaces what its writer has seen and, if the
/// policy keeps siblings, that no value is lost or resurrected. A policy without stamps has no laws.
///
/// @return An empty string on success; otherwise the violated law.
template <detail::CheckedConflict C>
    requires(C::stamp_bytes != 0)
std::string check_conflict(std::uint64_t seed = 1) {
    std::string wrong = detail::check_first_write<C>();
    if (wrong.empty() && C::total_order && !C::needs_current_value) wrong = detail::check_later_wins<C>();
    if (!wrong.empty()) return wrong;
    detail::ConflictHarness<C> harness({.seed = seed, .crashes = true});
    wrong = harness.run();
    if (!wrong.empty()) return wrong;
    wrong = check_conflict<C>(harness.samples());
    return wrong.empty() ? wrong : wrong + " (seed " + std::to_string(seed) + ")";
}

} // namespace kvilt::inline KVILT_ABI::testing::laws

#include <kvilt/detail/core/restore_macros.def>
