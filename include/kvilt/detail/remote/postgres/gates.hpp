// Advisory locks that keep writes out of a key range, which PostgreSQL's row locks cannot do.
//
// Every key passes through a chain of gates: one for the store, one for its collection, and one for each of a few
// lengths of its prefix. A commit holds the gates of all of its keys in shared mode. To guard or erase a range, it
// holds the narrowest gate that all keys of the range pass through in exclusive mode.
//
// Invariants:
//   1. A commit takes all of its gates before any row of the store, in ascending order, so gates cause no deadlocks.
//   2. Prefixes are hashed to a few gates per length, so that even a large commit fits into the server's lock table. A
//      collision only makes a commit wait.
//   3. A catalogue key also has a gate of its own, which its writers hold in exclusive mode. Gates are granted in
//      order, whereas a row that some commit always holds FOR SHARE would starve a schema change.
//
// All clients must agree on the numbers: see docs/formats/remote.md.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/remote/driver.hpp>

#include <algorithm>
#include <array>
#include <cstdint>
#include <map>
#include <string>

namespace kvilt::inline KVILT_ABI::remote::postgres::detail {

class Gates {
public:
    Gates(const Guards& guards, const Mutations& writes) {
        for (const KeyGuard& guard : guards.keys) add_key(guard.key, false);
        for (const Mutation& write : writes.keys) add_key(write.key, true);
        for (const RangeGuard& guard : guards.ranges) add_range(guard.range);
        for (const Range& range : writes.erased_ranges) add_range(range);
    }

    // Returns an array literal with twice the number of each gate, plus 1 for the exclusive mode.
    std::string text() const {
        std::string list;
        for (const auto& [gate, is_exclusive] : held_)
            list.append(list.empty() ? "" : ",").append(std::to_string(2 * gate + is_exclusive));
        return "{" + list + "}";
    }

private:
    static constexpr std::array<std::size_t, 5> lengths{2, 4, 8, 12, 16};

    static std::uint32_t gate_of(std::size_t level, Bytes prefix, std::uint32_t count) noexcept {
        return static_cast<std::uint32_t>((level << 16) + checksum64(prefix, 0) % count);
    }

    // Returns the length of the prefix that all keys of a collection share, which may exceed the key.
    static std::size_t collection_bytes(Bytes key) noexcept {
        const std::size_t at = key.starts_with(table_marker) ? table_marker.size() : row_marker.size();
        const std::size_t first = at < key.size() ? static_cast<unsigned char>(key[at]) : 0;
        return at + 1 + (first > 0xf7 ? first - 0xf7 : 0);
    }

    // Calls visit(gate, prefix) from the widest gate to the narrowest. All keys with that prefix have that gate.
    template <class Visitor>
    static void visit_chain(Bytes key, Visitor visit) {
        visit(0, Bytes());
        std::size_t head = 0;
        if (key.starts_with(row_marker.front())) {
            head = collection_bytes(key);
            if (!is_row_key(key) || key.size() < head) return;
            visit(gate_of(1, key.substr(0, head), 65'536), key.substr(0, head));
        }
        for (std::size_t n = 0; n < lengths.size() && head + lengths[n] <= key.size(); ++n) {
            const Bytes start = key.substr(0, head + lengths[n]);
            visit(gate_of(2 + n, start, 8), start);
        }
    }

    void add_key(Bytes key, bool is_written) {
        visit_chain(key, [this](std::uint32_t gate, Bytes) { held_.try_emplace(gate, false); });
        if (is_in_catalogue(key)) held_[gate_of(2 + lengths.size(), key, 1'024)] |= is_written;
    }

    void add_range(const Range& range) {
        std::uint32_t narrowest = 0;
        visit_chain(range.from, [&](std::uint32_t gate, Bytes start) {
            const std::optional<std::string> end = prefix(start).to;
            if (end && (!range.to || *range.to > *end)) return;
            held_.try_emplace(gate, false);
            narrowest = gate;
        });
        held_[narrowest] = true;
    }

    std::map<std::uint32_t, bool> held_{};
};

} // namespace kvilt::inline KVILT_ABI::remote::postgres::detail
