// Last-write-wins with TTLs, for replicated stores. Include <kvilt/expiry.hpp> and <kvilt/ring.hpp> to use it.
// See docs/policies/conflict.md and docs/formats/stamps.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/conflict/expiring.hpp>
#include <kvilt/conflict/last_write_wins.hpp>
#include <kvilt/core/ring_ttl_options.hpp>

#include <string>

namespace kvilt::conflict {

/// Adds a per-key time to live (TTL) to conflict::LastWriteWins.
///
/// The first node that finds an expired value replaces it with a tombstone that has the same timestamp. Every node
/// generates an identical tombstone, and the tombstone always wins over the value. An expired value therefore never
/// reappears, even if the nodes' clocks disagree.
///
/// The stamp layout is `u64 time | u32 node | u64 deadline (optional) | u8 flags`, where flag 1 marks a tombstone.
///
/// @tparam Clock_ The source of timestamps, a hybrid logical clock by default.
template <ClockPolicy Clock_ = clocks::Hybrid>
struct ExpiringLastWriteWins : LastWriteWins<Clock_> {
    /// The underlying policy, which orders the writes.
    using Base = LastWriteWins<Clock_>;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "conflict::ExpiringLastWriteWins";
    /// The identifier of the on-disk format, which a store records at creation and checks on every open.
    static constexpr std::string_view format = "expiring_last_write_wins/1";
    /// Writes are totally ordered, and values can have a TTL.
    static constexpr Capabilities provides{Capability::total_order, Capability::expires};

    /// The options of a put, which include the TTL.
    using PutOptions = ExpiringRingWriteOptions;

    /// Returns the time from `now` until `deadline`: zero if it has passed, or `forever` for `no_deadline`.
    static std::chrono::microseconds ttl(Deadline deadline, Deadline now) noexcept {
        return Expiring::ttl(deadline, now);
    }

    /// Returns the deadline of `cell`, or `no_deadline` if it never expires.
    static Deadline deadline(const Cell& cell) noexcept {
        return cell.stamp.size() == Base::stamp_bytes ? no_deadline
                                                      : coding::load<Deadline>(cell.stamp.data() + deadline_offset);
    }

    /// Returns the tombstone that replaces `cell` after its deadline. The result points into `scratch`.
    static Cell expired(const Cell& cell, Deadline /*now*/, std::string& scratch) {
        scratch.assign(cell.stamp.substr(0, deadline_offset));
        scratch.push_back('\1');
        return {Kind::put, scratch, {}};
    }

    /// Returns the winner of the two cells.
    static Cell join(const Cell& a, const Cell& b, std::string&) noexcept { return covers(a, b) ? a : b; }

    /// Returns whether `a` wins over or equals `b`. If the cells differ only in their deadlines, which can happen only
    /// with a faulty clock, the stamp that is greater in byte order wins.
    static bool covers(const Cell& a, const Cell& b) noexcept {
        return Base::covers(a, b) && (!Base::covers(b, a) || a.stamp >= b.stamp);
    }

    /// Returns whether `incoming` loses to the stored cell `present` and is therefore discarded.
    static bool drops_incoming(const Cell& present, const Cell& incoming) noexcept {
        return !covers(incoming, present);
    }

    /// Returns whether `cell` has a valid stamp and value. Only cells with a value may carry a deadline.
    static bool well_formed(const Cell& cell) noexcept {
        if (cell.stamp.size() != Base::stamp_bytes + sizeof(Deadline)) return Base::well_formed(cell);
        return cell.kind == Kind::put && cell.stamp.back() == 0 && deadline(cell) != no_deadline &&
               cell.value.size() <= value_bytes_max;
    }

    /// Stamps a write with the time, node and deadline in `by`. The result points into `scratch` and `value`.
    /// @retval Errc::invalid_argument `context` is not empty.
    static Result<Cell> write(const Cell* present, Bytes context, const WriteStamp& by, Kind kind, Bytes value,
                              std::string& scratch) {
        KVILT_TRY_ASSIGN(cell, Base::write(present, context, by, kind, value, scratch));
        if (kind == Kind::put) scratch.insert(deadline_offset, DeadlineStamp(by.deadline).bytes());
        cell.stamp = scratch;
        return cell;
    }

private:
    static constexpr std::size_t deadline_offset = Base::stamp_bytes - 1;
};

} // namespace kvilt::conflict

#include <kvilt/detail/core/restore_macros.def>
