// Optimistic locking for replicated stores, based on a version number per key.
// See docs/policies/conflict.md and docs/formats/stamps.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/conflict/concept.hpp>
#include <kvilt/detail/core/coding.hpp>

#include <compare>

namespace kvilt::inline KVILT_ABI::conflict {

/// Implements optimistic locking: a write succeeds only if it names the key's current version.
///
/// Read the key with `fetch()` and pass the returned context to the write. If another write has happened in between,
/// the write fails with `Errc::conflict`. A write without a context succeeds only if the key has no value.
///
/// This is an atomic compare-and-set. It requires replication::LeaderFollower, whose leader checks every write.
///
/// The stamp layout is `u64 version | u32 node | u32 incarnation | u8 flags`, where flag 1 marks a tombstone.
struct Version {
    /// This policy has no options.
    using Options = NoOptions;
    /// This policy fills the conflict slot.
    static constexpr Slot slot = Slot::conflict;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "conflict::Version";
    /// The identifier of the on-disk format, which a store records at creation and checks on every open.
    static constexpr std::string_view format = "version/1";
    /// This policy adds no capabilities.
    static constexpr Capabilities provides{};
    /// This policy requires a replicated store with leaders.
    static constexpr Capabilities needs{Capability::replicated, Capability::leader};
    /// Any two cells have a clear winner.
    static constexpr bool total_order = true;
    /// The size of the stamp in each record, in bytes.
    static constexpr std::size_t stamp_bytes = 17;
    /// The size of a context in bytes. A context is the stamp without its flags.
    static constexpr std::size_t context_bytes = stamp_bytes - 1;
    /// A write must run on a replica, because it checks the stored version.
    static constexpr bool needs_current_value = true;
    /// The highest version that a key can reach.
    static constexpr std::uint64_t version_max = ~std::uint64_t{0} >> 1;
    /// Always succeeds, because there is nothing to check.
    static Result<void> validate(const Options&) { return {}; }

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

    /// Returns the context that a write must present in order to replace `cell`.
    static std::string context(const Cell& cell) { return std::string(named(cell)); }
    /// Always returns 0, because versions do not use physical time.
    static std::uint64_t time(const Cell&) noexcept { return 0; }
    /// Returns the version number of `cell`. The first write to a key has version 1.
    static std::uint64_t version(const Cell& cell) noexcept {
        return detail::coding::load<std::uint64_t>(cell.stamp.data());
    }

    /// Returns whether `cell` has a valid stamp and value.
    static bool well_formed(const Cell& cell) noexcept {
        if (cell.kind != RecordKind::put || cell.stamp.size() != stamp_bytes) return false;
        if (version(cell) == 0 || version(cell) > version_max) return false;
        const auto flags = static_cast<std::uint8_t>(cell.stamp.back());
        return flags == 0 ? cell.value.size() <= value_bytes_max : flags == 1 && cell.value.empty();
    }

    /// Checks `context` against the current cell and returns a cell with the next version.
    ///
    /// @retval Errc::conflict `context` does not name the current version, or it is empty and the key has a value.
    /// @retval Errc::invalid_argument `context` has the wrong size.
    /// @retval Errc::full The key has reached #version_max.
    static Result<Cell> write(const Cell* present, Bytes context, const WriteStamp& by, RecordKind kind, Bytes value,
                              std::string& scratch) {
        if (!context.empty() && context.size() != context_bytes)
            return failure(
                Errc::invalid_argument, "write",
                "the context does not come from a read; pass the context of a read unchanged, or leave it empty");
        const bool live = present != nullptr && !erased(*present);
        const Bytes there = present != nullptr ? named(*present) : Bytes();
        if (context.empty() ? live : context != there)
            return failure(Errc::conflict, "write",
                           "the current version is " + describe(there) + ", but the write expects " +
                               describe(context) + "; read again and write with the context of that read");
        const std::uint64_t before = present != nullptr ? version(*present) : 0;
        if (before >= version_max)
            return failure(Errc::full, "write", "the key has reached the last version number; use another key");
        const bool erases = kind == RecordKind::tombstone;
        scratch.clear();
        detail::coding::append(scratch, before + 1);
        detail::coding::append(scratch, by.node.number);
        detail::coding::append(scratch, by.incarnation);
        scratch.push_back(erases ? '\1' : '\0');
        return Cell{RecordKind::put, scratch, erases ? Bytes() : value};
    }

private:
    static Bytes named(const Cell& cell) noexcept { return cell.stamp.substr(0, context_bytes); }
    static bool erased(const Cell& cell) noexcept { return cell.stamp.back() != 0; }
    static std::uint32_t number(const Cell& cell, std::size_t at) noexcept {
        return detail::coding::load<std::uint32_t>(cell.stamp.data() + at);
    }

    // Formats a version for an error message, for example "7 of node 2 (incarnation 1)".
    static std::string describe(Bytes version) {
        if (version.empty()) return "none";
        const char* at = version.data();
        return std::to_string(detail::coding::load<std::uint64_t>(at)) + " of node " +
               std::to_string(detail::coding::load<std::uint32_t>(at + 8)) + " (incarnation " +
               std::to_string(detail::coding::load<std::uint32_t>(at + 12)) + ")";
    }

    static std::strong_ordering compare(const Cell& a, const Cell& b) noexcept {
        if (const auto order = version(a) <=> version(b); order != 0) return order;
        if (const auto order = number(a, 8) <=> number(b, 8); order != 0) return order;
        if (const auto order = number(a, 12) <=> number(b, 12); order != 0) return order;
        if (const auto order = erased(a) <=> erased(b); order != 0) return order;
        return a.value <=> b.value;
    }
};

} // namespace kvilt::inline KVILT_ABI::conflict

namespace kvilt::inline KVILT_ABI::unsafe {

/// Opens a leaderless ring that kvilt 0.14 or earlier created with conflict::Version.
///
/// Each replica checks versions on its own, so two writes can both replace the same version. All replicas then keep the
/// cell with the greater (version, node, incarnation, tombstone flag, value), and the other write is lost.
struct LeaderlessVersion : conflict::Version {
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "unsafe::LeaderlessVersion";
    /// This policy requires a replicated store.
    static constexpr Capabilities needs{Capability::replicated};
};

} // namespace kvilt::inline KVILT_ABI::unsafe

#include <kvilt/detail/core/restore_macros.def>
