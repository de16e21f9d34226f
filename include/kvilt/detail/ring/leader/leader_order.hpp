// The conflict policy of a ring with leaders. Each stamp holds the position that the leader assigned to the write.
// docs/formats/stamps.md
#pragma once

#include <kvilt/conflict/concept.hpp>
#include <kvilt/core/write_options.hpp>
#include <kvilt/detail/ring/leader/position.hpp>
#include <kvilt/replication/concept.hpp>

#include <string>

namespace kvilt::inline KVILT_ABI::detail::ring {

// The stamp is: u64 term | u64 sequence | u64 deadline, if the value has a TTL | u8 flags, 1 for a tombstone.
struct LeaderStamp {
    static constexpr std::size_t stamp_bytes = Position::bytes + 1;

    static Position position(const Cell& cell) noexcept {
        return {coding::load<std::uint64_t>(cell.stamp.data()), coding::load<std::uint64_t>(cell.stamp.data() + 8)};
    }
    static Deadline deadline(const Cell& cell) noexcept {
        if (cell.stamp.size() != stamp_bytes + sizeof(Deadline)) return no_deadline;
        return coding::load<Deadline>(cell.stamp.data() + Position::bytes);
    }
    static bool erased(const Cell& cell) noexcept { return cell.stamp.back() != 0; }

    static bool well_formed(const Cell& cell) noexcept {
        if (cell.kind != RecordKind::put) return false;
        if (cell.stamp.size() != stamp_bytes && (deadline(cell) == no_deadline || erased(cell))) return false;
        if (position(cell).term == 0 || position(cell).sequence == 0) return false;
        const auto flags = static_cast<std::uint8_t>(cell.stamp.back());
        return flags == 0 ? cell.value.size() <= value_bytes_max : flags == 1 && cell.value.empty();
    }
};

// Replaces the store's conflict policy C in the engines of such a ring. A single node orders the writes to a key, so
// there are no concurrent writes to merge. C determines only whether a write must name the version that it replaces,
// and that check is exact. The engines drop expired values themselves, so there is no expired(): see
// DeadlineFormat. A context is the first 16 bytes of the stamp of a value.
//
// Tombstones occur only in messages, and in the files of releases before 0.29.
template <ConflictPolicy C>
struct LeaderOrder : LeaderStamp {
    using Options = typename C::Options;
    static constexpr Slot slot = Slot::conflict;
    static constexpr std::string_view name = C::name;
    static constexpr std::string_view format = "leader_order/1";
    static constexpr Capabilities provides{Capability::expires};
    static constexpr Capabilities needs{Capability::leader};
    static constexpr bool total_order = true;
    static constexpr bool compares = C::total_order && requires { requires C::needs_current_value; };
    static constexpr bool needs_current_value = compares;
    static Result<void> validate(const Options& options) { return C::validate(options); }

    static constexpr bool marks_first_ttl = true;

    static Cell join(const Cell& a, const Cell& b, std::string&) noexcept { return covers(a, b) ? a : b; }
    static bool covers(const Cell& a, const Cell& b) noexcept { return position(a) >= position(b); }

    static std::size_t values(const Cell& cell) noexcept { return erased(cell) ? 0 : 1; }
    template <class Visit>
    static void for_each_value(const Cell& cell, Visit&& visit) {
        if (!erased(cell)) visit(cell.value);
    }

    static std::string context(const Cell& cell) {
        return compares && !erased(cell) ? std::string(named(cell)) : std::string();
    }
    static std::uint64_t time(const Cell&) noexcept { return 0; }

    // Checks that a write with this context may replace `current`. Returns Errc::conflict on a version mismatch.
    static Result<void> check(const Cell* current, Bytes context) {
        if constexpr (!compares) {
            if (!context.empty())
                return failure(Errc::invalid_argument, "write",
                               "a context was passed, but " + std::string(C::name) +
                                   " does not use contexts: leave it empty");
            return {};
        } else {
            if (!context.empty() && context.size() != Position::bytes)
                return failure(
                    Errc::invalid_argument, "write",
                    "the context does not come from a read: pass the context that a read returned, or leave it empty");
            const Bytes there = current == nullptr ? Bytes() : named(*current);
            if (context.empty() ? current == nullptr || erased(*current) : context == there) return {};
            return failure(Errc::conflict, "write",
                           "the current version is " + describe(there) + ", but the write expects " +
                               describe(context) + "; read again and write with the context of that read");
        }
    }

    static Cell make(Position at, RecordKind kind, Bytes value, std::string& scratch, Deadline deadline = no_deadline) {
        const bool erases = kind == RecordKind::tombstone;
        scratch.clear();
        at.append_to(scratch);
        if (!erases && deadline != no_deadline) coding::append(scratch, deadline);
        scratch.push_back(erases ? '\1' : '\0');
        return {RecordKind::put, scratch, erases ? Bytes() : value};
    }

    // Creates the cell that the leader of term `by.incarnation` would write after sequence number `by.time`.
    static Result<Cell> write(const Cell* current, Bytes context, const WriteStamp& by, RecordKind kind, Bytes value,
                              std::string& scratch) {
        KVILT_TRY(check(current, context));
        return make({by.incarnation, by.time + 1}, kind, value, scratch, by.deadline);
    }

private:
    static Bytes named(const Cell& cell) noexcept { return cell.stamp.substr(0, Position::bytes); }

    // For example, "7 of term 2".
    static std::string describe(Bytes context) {
        if (context.empty()) return "none";
        return std::to_string(coding::load<std::uint64_t>(context.data() + 8)) + " of term " +
               std::to_string(coding::load<std::uint64_t>(context.data()));
    }
};

template <ConflictPolicy C, ReplicationKind kind>
struct StoredConflictPolicyOf {
    using type = C;
};
template <ConflictPolicy C>
struct StoredConflictPolicyOf<C, ReplicationKind::leader> {
    using type = LeaderOrder<C>;
};

// The conflict policy with which a store's engines keep their records: C, or LeaderOrder<C> in a ring with leaders.
template <ConflictPolicy C, ReplicationPolicy R>
using StoredConflictPolicy = typename StoredConflictPolicyOf<C, R::kind>::type;

} // namespace kvilt::inline KVILT_ABI::detail::ring
