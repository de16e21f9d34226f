// Conformance tests for conflict policies.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/core/write_options.hpp>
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
    const std::vector<std::string> values = values_of<C>(cell);
    if (values.size() != C::values(cell)) return "values() does not match the number of values visited";
    if (C::total_order && values.size() > 1) return "a cell has siblings although total_order is true";
    if (values.size() > 1 && !KeepsSiblings<C>)
        return "a cell has siblings, but the policy neither declares them nor defines merged()";
    if (!same_cell(C::join(cell, cell, scratch), cell)) return "join is not idempotent";
    if (!C::covers(cell, cell)) return "a cell does not cover itself";
    if constexpr (expires_without_leader<C>) {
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
    std::string scratch, other_room, third_room;
    const Cell ab = C::join(a, b, scratch);
    if (!same_cell(ab, C::join(b, a, other_room))) return "join is not commutative";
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
    if constexpr (requires { C::drops_incoming(a, b); })
        if (C::drops_incoming(a, b) != (same_cell(ab, a) && !same_cell(a, b)))
            return "drops_incoming() disagrees with join()";
    return {};
}

template <ConflictPolicy C>
std::string check_triple(const Cell& a, const Cell& b, const Cell& c) {
    std::string rooms[4];
    const Cell left = C::join(C::join(a, b, rooms[0]), c, rooms[1]);
    const Cell right = C::join(a, C::join(b, c, rooms[2]), rooms[3]);
    return same_cell(left, right) ? "" : "join is not associative";
}

template <ConflictPolicy C>
std::string check_deadlines() {
    for (const Deadline now : {Deadline{1}, Deadline{1'700'000'000'000'000}}) {
        if (C::ttl(no_deadline, now) <= C::ttl(now + 1'000'000'000'000'000, now))
            return "ttl() is not longest for a value that never expires";
        for (const Deadline left : {Deadline{0}, Deadline{1}, Deadline{3'600'000'000}}) {
            const ExpiringWriteOptions options{.expires_in = C::ttl(now + left, now)};
            if (!options.has_deadline() || options.deadline(now) != now + left)
                return "rewriting a value with its remaining TTL changes its deadline";
        }
        if (C::ttl(now, now + 1) != C::ttl(now, now)) return "ttl() does not stay at zero after the deadline";
    }
    return {};
}

} // namespace detail

/// Checks the conflict policy `C` on the given cells of one key. Among other things, `join()` must be idempotent,
/// commutative and associative, and must agree with `covers()`.
///
/// Every triple of samples is joined, so pass at most a few dozen.
///
/// @return An empty string on success; otherwise the violated law.
template <ConflictPolicy C>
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
    return {};
}

/// Checks the conflict policy `C` on cells produced by random writes at several simulated replicas.
///
/// In addition to the laws of `join()`, this checks that a write covers the context it was given and, if the policy
/// keeps siblings, that no value is lost or resurrected. A policy without stamps must declare a total order.
///
/// @return An empty string on success; otherwise the violated law.
template <ConflictPolicy C>
std::string check_conflict(std::uint64_t seed = 1) {
    if constexpr (C::provides.has(Capability::expires))
        if (std::string wrong = detail::check_deadlines<C>(); !wrong.empty()) return wrong;
    if constexpr (C::stamp_bytes == 0) {
        return C::total_order ? "" : "a policy without stamps cannot join cells, so total_order must be true";
    } else {
        detail::ConflictHarness<C> harness({.seed = seed, .crashes = true});
        std::string wrong = harness.run();
        if (!wrong.empty()) return wrong;
        wrong = check_conflict<C>(harness.samples());
        return wrong.empty() ? wrong : wrong + " (seed " + std::to_string(seed) + ")";
    }
}

} // namespace kvilt::inline KVILT_ABI::testing::laws

#include <kvilt/detail/core/restore_macros.def>
