// The write with the greatest time wins, on every replica, and a value may have a deadline. Include <kvilt/expiry.hpp>
// and <kvilt/ring.hpp>.
// docs/policies/conflict.md, docs/formats/stamps.md
#pragma once

#include <kvilt/conflict/expiring.hpp>
#include <kvilt/conflict/last_write_wins.hpp>
#include <kvilt/core/consistency_level.hpp>
#include <kvilt/core/duration.hpp>

#include <optional>
#include <string>

namespace kvilt {

// Options of each write of a value that may expire on a ring: {.expires_in = 30min}, or {.expires_at = time}. With
// both, the earlier one counts. `level` and `sync` are those of RingWriteOptions.
struct ExpiringRingWriteOptions {
    std::optional<Ttl> expires_in{};
    std::optional<ExpiryTime> expires_at{};
    ConsistencyLevel level = ConsistencyLevel::standard;
    bool sync = false;

    bool has_deadline() const noexcept { return expires_in || expires_at; }

    // `now` is the time of the node that coordinates the write.
    Deadline deadline(Deadline now) const noexcept {
        return ExpiringWriteOptions{.expires_in = expires_in, .expires_at = expires_at}.deadline(now);
    }
};

namespace conflict {

// As LastWriteWins, and a value that is written with a deadline is absent from then on. The first node that finds an
// expired value replaces it by a tombstone with the same time. This tombstone has the same bytes wherever it is made,
// and wins over the value wherever they meet. So clocks may differ, and an expired value does not come back.
// Stamp: u64 time | u32 node | u64 deadline, if there is one | u8 flags (1: erased). The context of a write is its
// deadline; readers get none.
// Provides: total_order, expires. Needs: replicated.
template <ClockPolicy Clock_ = clocks::Hybrid>
struct ExpiringLastWriteWins : LastWriteWins<Clock_> {
    using Base = LastWriteWins<Clock_>;
    static constexpr std::string_view name = "conflict::ExpiringLastWriteWins";
    static constexpr std::string_view format = "expiring_last_write_wins/1";
    static constexpr Capabilities provides{Capability::total_order, Capability::expires};

    using PutOptions = ExpiringRingWriteOptions;

    static std::chrono::microseconds ttl(Deadline deadline, Deadline now) noexcept {
        return Expiring::ttl(deadline, now);
    }

    static Deadline deadline(const Cell& cell) noexcept {
        return cell.stamp.size() == Base::stamp_bytes ? no_deadline
                                                      : coding::load<Deadline>(cell.stamp.data() + deadline_offset);
    }

    // The tombstone that takes the place of a cell after its deadline.
    static Cell expired(const Cell& cell, std::string& scratch) {
        scratch.assign(cell.stamp.substr(0, deadline_offset));
        scratch.push_back('\1');
        return {Kind::put, scratch, {}};
    }

    static Cell join(const Cell& a, const Cell& b, std::string&) noexcept { return covers(a, b) ? a : b; }
    // Two cells that differ only in their deadlines exist only if a clock is wrong. Then the greater stamp wins.
    static bool covers(const Cell& a, const Cell& b) noexcept {
        return Base::covers(a, b) && (!Base::covers(b, a) || a.stamp >= b.stamp);
    }
    static bool drops_incoming(const Cell& present, const Cell& incoming) noexcept {
        return !covers(incoming, present);
    }

    static bool well_formed(const Cell& cell) noexcept {
        if (cell.stamp.size() != Base::stamp_bytes + sizeof(Deadline)) return Base::well_formed(cell);
        return cell.kind == Kind::put && cell.stamp.back() == 0 && deadline(cell) != no_deadline &&
               cell.value.size() <= value_bytes_max;
    }

    static Result<Cell> write(const Cell* present, Bytes deadline, const WriteStamp& by, Kind kind, Bytes value,
                              std::string& scratch) {
        if (deadline.size() != sizeof(Deadline)) return Base::write(present, deadline, by, kind, value, scratch);
        KVILT_TRY_ASSIGN(cell, Base::write(present, {}, by, kind, value, scratch));
        if (kind == Kind::put) scratch.insert(deadline_offset, deadline);
        cell.stamp = scratch;
        return cell;
    }

private:
    static constexpr std::size_t deadline_offset = Base::stamp_bytes - 1;
};

} // namespace conflict

} // namespace kvilt
