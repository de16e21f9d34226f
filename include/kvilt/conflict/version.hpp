// Optimistic locking: a write names the version that it replaces, and is refused if that is not the current one.
// docs/policies/conflict.md, docs/formats/stamps.md
#pragma once

#include <kvilt/conflict/concept.hpp>
#include <kvilt/detail/core/coding.hpp>

#include <compare>

namespace kvilt::conflict {

// The context of a read contains the version that was read. A write with another version, or without a context where a
// value is present, returns Errc::conflict. This is exact if one replica orders the writes of a key. If several
// replicas accept writes independently, two writes may replace the same version; then all replicas keep the greater
// (version, node, incarnation, erased, value).
// Stamp: u64 version | u32 node | u32 incarnation | u8 flags (1: erased). Context: the same without flags.
// Provides: total_order. Needs: replicated.
struct Version {
    using Options = NoOptions;
    static constexpr Slot slot = Slot::conflict;
    static constexpr std::string_view name = "conflict::Version";
    static constexpr std::string_view format = "version/1";
    static constexpr Capabilities provides{Capability::total_order};
    static constexpr Capabilities needs{Capability::replicated};
    static constexpr bool total_order = true;
    static constexpr std::size_t stamp_bytes = 17;
    static constexpr std::size_t context_bytes = stamp_bytes - 1;
    static constexpr bool needs_current_value = true;
    static constexpr std::uint64_t version_max = ~std::uint64_t{0} >> 1;
    static Result<void> validate(const Options&) { return {}; }

    static Cell join(const Cell& a, const Cell& b, std::string&) noexcept { return compare(a, b) < 0 ? b : a; }
    static bool covers(const Cell& a, const Cell& b) noexcept { return compare(a, b) >= 0; }

    // Whether the present cell wins over `incoming`. If `incoming` was just accepted elsewhere, that write is lost.
    static bool drops_incoming(const Cell& present, const Cell& incoming) noexcept {
        return compare(incoming, present) < 0;
    }

    static std::size_t values(const Cell& cell) noexcept { return erased(cell) ? 0 : 1; }
    template <class Visit>
    static void for_each_value(const Cell& cell, Visit&& visit) {
        if (!erased(cell)) visit(cell.value);
    }

    static std::string context(const Cell& cell) { return std::string(named(cell)); }
    static std::uint64_t time(const Cell&) noexcept { return 0; }
    static std::uint64_t version(const Cell& cell) noexcept { return coding::load<std::uint64_t>(cell.stamp.data()); }

    static bool well_formed(const Cell& cell) noexcept {
        if (cell.kind != Kind::put || cell.stamp.size() != stamp_bytes) return false;
        if (version(cell) == 0 || version(cell) > version_max) return false;
        const auto flags = static_cast<std::uint8_t>(cell.stamp.back());
        return flags == 0 ? cell.value.size() <= value_bytes_max : flags == 1 && cell.value.empty();
    }

    // A write without a context is legal only if no value is present: the key is absent or erased.
    static Result<Cell> write(const Cell* present, Bytes context, const WriteStamp& by, Kind kind, Bytes value,
                              std::string& scratch) {
        if (!context.empty() && context.size() != context_bytes)
            return failure(
                Errc::invalid_argument, "write",
                "the context does not come from a read; pass the context of a read unchanged, or leave it empty");
        const bool live = present != nullptr && !erased(*present);
        const Bytes there = present != nullptr ? named(*present) : Bytes();
        if (context.empty() ? live : context != there)
            return failure(Errc::conflict, "write",
                           "the present version is " + describe(there) + ", the write names " + describe(context) +
                               "; read again and write with the context of that read");
        const std::uint64_t before = present != nullptr ? version(*present) : 0;
        if (before >= version_max)
            return failure(Errc::full, "write", "the key has reached the last version number; use another key");
        const bool erases = kind == Kind::tombstone;
        scratch.clear();
        coding::append(scratch, before + 1);
        coding::append(scratch, by.node.number);
        coding::append(scratch, by.incarnation);
        scratch.push_back(erases ? '\1' : '\0');
        return Cell{Kind::put, scratch, erases ? Bytes() : value};
    }

private:
    static Bytes named(const Cell& cell) noexcept { return cell.stamp.substr(0, context_bytes); }
    static bool erased(const Cell& cell) noexcept { return cell.stamp.back() != 0; }
    static std::uint32_t number(const Cell& cell, std::size_t at) noexcept {
        return coding::load<std::uint32_t>(cell.stamp.data() + at);
    }

    // "7 of node 2 (incarnation 1)"
    static std::string describe(Bytes version) {
        if (version.empty()) return "none";
        const char* at = version.data();
        return std::to_string(coding::load<std::uint64_t>(at)) + " of node " +
               std::to_string(coding::load<std::uint32_t>(at + 8)) + " (incarnation " +
               std::to_string(coding::load<std::uint32_t>(at + 12)) + ")";
    }

    static std::strong_ordering compare(const Cell& a, const Cell& b) noexcept {
        if (const auto order = version(a) <=> version(b); order != 0) return order;
        if (const auto order = number(a, 8) <=> number(b, 8); order != 0) return order;
        if (const auto order = number(a, 12) <=> number(b, 12); order != 0) return order;
        if (const auto order = erased(a) <=> erased(b); order != 0) return order;
        return a.value <=> b.value;
    }
};

} // namespace kvilt::conflict
