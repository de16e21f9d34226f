// A custom conflict policy: last write wins, with Cassandra's rule for ties. See docs/policies/conflict.md.
#pragma once

#include <kvilt/conflict/concept.hpp>

#include <tuple>

namespace extending {

using namespace kvilt;

// The later write wins. At equal times, an erase beats a put, and a greater value beats a smaller one. No tie depends
// on a node, so a stamp takes 9 bytes instead of the 13 of conflict::LastWriteWins.
//
// The stamp is a big-endian time followed by 1 for an erase and 0 for a put, so stamps compare as plain bytes.
struct CassandraOrder {
    using Options = NoOptions;

    static constexpr Slot slot = Slot::conflict;
    static constexpr std::string_view name = "CassandraOrder";
    static constexpr std::string_view format = "cassandra_order/1";
    static constexpr Capabilities provides{};
    static constexpr bool total_order = true;
    static constexpr std::size_t stamp_bytes = 9;
    static constexpr bool needs_current_value = false;

    static Result<void> validate(const Options&) { return {}; }

    static Result<Cell> write(const Cell*, Bytes, const WriteStamp& by, RecordKind kind, Bytes value,
                              std::string& scratch) {
        const bool erases = kind == RecordKind::tombstone;
        scratch.clear();
        for (int shift = 56; shift >= 0; shift -= 8) scratch.push_back(static_cast<char>(by.time >> shift));
        scratch.push_back(erases ? '\1' : '\0');
        return Cell{RecordKind::put, scratch,
                    erases ? Bytes() : value}; // an erase is a put too, so that replicas keep it
    }

    static bool covers(const Cell& a, const Cell& b) {
        return std::tie(a.stamp, a.value) >= std::tie(b.stamp, b.value);
    }
    static Cell join(const Cell& a, const Cell& b, std::string&) { return covers(a, b) ? a : b; }

    static std::size_t values(const Cell& cell) { return cell.stamp.back() == '\0' ? 1 : 0; }
    static void for_each_value(const Cell& cell, auto&& visit) {
        if (values(cell) == 1) visit(cell.value);
    }
    static std::string context(const Cell&) { return {}; }

    static std::uint64_t time(const Cell& cell) {
        std::uint64_t number = 0;
        for (const char byte : cell.stamp.substr(0, 8)) number = number << 8 | static_cast<unsigned char>(byte);
        return number;
    }
    static bool well_formed(const Cell& cell) {
        if (cell.kind != RecordKind::put || cell.stamp.size() != stamp_bytes) return false;
        return cell.stamp.back() == '\0' || (cell.stamp.back() == '\1' && cell.value.empty());
    }
};

} // namespace extending
