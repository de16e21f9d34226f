// Last-write-wins conflict resolution for replicated stores.
// See docs/policies/conflict.md and docs/formats/stamps.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/conflict/concept.hpp>
#include <kvilt/core/hybrid_clock.hpp>
#include <kvilt/core/write_options.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/coding.hpp>

#include <compare>

namespace kvilt::inline KVILT_ABI::conflict {

/// Resolves conflicts by keeping the write with the highest timestamp (last write wins, LWW).
///
/// Cells are ordered by (time, node, tombstone flag, value), so every replica breaks ties in the same way. When two
/// writes are concurrent, **one of them is silently lost even though it was acknowledged**. If that is not acceptable,
/// use conflict::VectorClock or conflict::Crdt.
///
/// A value can have a time to live (TTL). The first node that finds it expired replaces it with a tombstone that has
/// the same timestamp. Every node generates an identical tombstone, which wins over the value, so an expired value
/// stays absent. For power losses and clock changes, see docs/policies/conflict.md.
///
/// The stamp layout is `u64 time | u32 node | u64 deadline (optional) | u8 flags`, where flag 1 marks a tombstone.
///
/// Source: R. H. Thomas, "A Majority Consensus Approach to Concurrency Control for Multiple Copy Databases", 1979.
///
/// @tparam Clock_ The source of timestamps, a hybrid logical clock by default.
template <ext::ClockPolicy Clock_ = clocks::Hybrid>
struct LastWriteWins {
    /// The source of timestamps.
    using Clock = Clock_;
    /// The options of the clock, such as the maximum tolerated drift.
    using Options = typename Clock::Options;
    /// This policy fills the conflict slot.
    static constexpr Slot slot = Slot::conflict;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "conflict::LastWriteWins";
    /// The identifier of the on-disk format, which a store records at creation and checks on every open.
    static constexpr std::string_view format = "last_write_wins/1";
    /// Values can have a TTL.
    static constexpr Capabilities provides{Capability::expires};
    /// This policy requires a replicated store.
    static constexpr Capabilities needs{Capability::replicated};
    /// Any two cells have a clear winner.
    static constexpr bool total_order = true;
    /// The size of the stamp in each record, in bytes. A deadline adds 8.
    static constexpr std::size_t stamp_bytes = 13;
    /// The coordinator can stamp a write without reading the current value.
    static constexpr bool needs_current_value = false;
    /// The later timestamp always wins, so a replica need not read the current cell to store the newest one.
    static constexpr bool newest_wins = true;
    /// A ring marks its manifest before it stores the first TTL, because releases up to 0.15 cannot read deadlines.
    static constexpr bool marks_first_ttl = true;

    /// Checks the options of the clock.
    /// @retval Errc::invalid_option `drift_max` is negative or more than 24 hours.
    static Result<void> validate(const Options& options) { return ext::validate_options(options); }

    /// Returns the winner of the two cells.
    static Cell join(const Cell& a, const Cell& b, std::string&) noexcept { return compare(a, b) < 0 ? b : a; }
    /// Returns whether `a` wins over or equals `b`.
    static bool covers(const Cell& a, const Cell& b) noexcept { return compare(a, b) >= 0; }

    /// Returns 0 for a tombstone and 1 otherwise.
    static std::size_t values(const Cell& cell) noexcept { return erased(cell) ? 0 : 1; }
    /// Calls `visit(Bytes)` with the cell's value, unless the cell is a tombstone.
    template <class Visit>
    static void for_each_value(const Cell& cell, Visit&& visit) {
        if (!erased(cell)) visit(cell.value);
    }

    /// Returns an empty string, because this policy does not use contexts.
    static std::string context(const Cell&) { return {}; }
    /// Returns the timestamp of the write.
    static std::uint64_t time(const Cell& cell) noexcept {
        return detail::coding::load<std::uint64_t>(cell.stamp.data());
    }
    /// Returns the node that stamped the write.
    static NodeId node(const Cell& cell) noexcept {
        return {detail::coding::load<std::uint32_t>(cell.stamp.data() + 8)};
    }

    /// Returns the deadline of `cell`, or `no_deadline` if it never expires.
    static Deadline deadline(const Cell& cell) noexcept {
        return cell.stamp.size() == stamp_bytes ? no_deadline
                                                : detail::coding::load<Deadline>(cell.stamp.data() + deadline_offset);
    }

    /// Returns the tombstone that replaces `cell` after its deadline. The result points into `scratch`.
    static Cell expired(const Cell& cell, Deadline /*now*/, std::string& scratch) {
        KVILT_ASSERT(cell.stamp.size() >= stamp_bytes);
        scratch.assign(cell.stamp.substr(0, deadline_offset));
        scratch.push_back('\1');
        return {RecordKind::put, scratch, {}};
    }

    /// Returns whether `cell` has a valid stamp and value. Only cells with a value may carry a deadline.
    static bool well_formed(const Cell& cell) noexcept {
        if (cell.kind != RecordKind::put) return false;
        if (cell.stamp.size() != stamp_bytes &&
            (cell.stamp.size() != stamp_bytes + sizeof(Deadline) || erased(cell) || deadline(cell) == no_deadline))
            return false;
        const auto flags = static_cast<std::uint8_t>(cell.stamp.back());
        return flags == 0 ? cell.value.size() <= value_bytes_max : flags == 1 && cell.value.empty();
    }

    /// Stamps a write with the time, node and deadline in `by`. The result points into `scratch` and `value`.
    /// @retval Errc::invalid_argument `context` is not empty.
    static Result<Cell> write(const Cell*, Bytes context, const WriteStamp& by, RecordKind kind, Bytes value,
                              std::string& scratch) {
        if (!context.empty())
            return failure(Errc::invalid_argument, "write",
                           "a context was given, but conflict::LastWriteWins does not use contexts: leave it empty");
        const bool erases = kind == RecordKind::tombstone;
        scratch.resize_and_overwrite(stamp_bytes, [&](char* stamp, std::size_t bytes) {
            detail::coding::store(stamp, by.time);
            detail::coding::store(stamp + 8, by.node.number);
            stamp[12] = erases ? '\1' : '\0';
            return bytes;
        });
        if (by.deadline != no_deadline && !erases)
            scratch.insert(deadline_offset, ext::DeadlineStamp(by.deadline).bytes());
        return Cell{RecordKind::put, scratch, erases ? Bytes() : value};
    }

private:
    static constexpr std::size_t deadline_offset = stamp_bytes - 1;

    static bool erased(const Cell& cell) noexcept { return cell.stamp.back() != 0; }

    static std::strong_ordering compare(const Cell& a, const Cell& b) noexcept {
        if (const auto order = time(a) <=> time(b); order != 0) return order;
        if (const auto order = node(a) <=> node(b); order != 0) return order;
        if (const auto order = erased(a) <=> erased(b); order != 0) return order;
        if (const auto order = a.value <=> b.value; order != 0) return order;
        // Only a faulty clock can produce cells that differ in nothing but their deadlines.
        return deadline(a) == deadline(b) ? std::strong_ordering::equal : a.stamp <=> b.stamp;
    }
};

} // namespace kvilt::inline KVILT_ABI::conflict

#include <kvilt/detail/core/restore_macros.def>
