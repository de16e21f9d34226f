// Advisory locks for what PostgreSQL's row locks cannot do: they protect ranges and absent keys, and they are fair.
//
// This is multiple granularity locking (Gray et al., 1976) on a tree of key prefixes. Each collection has a tree, and
// the plain keys have another. A commit marks the paths to its keys and ranges. Where it has too many, it escalates to
// their common ancestor, so that even a large commit fits into the server's lock table.
//
// Invariants:
//   1. A commit takes all of its gates before any row, in ascending order, so gates cause no deadlocks.
//   2. If one commit writes a key that lies in a range or is an absent key that another one reads, they conflict at a
//      gate. Writers of keys exclude each other through row locks. A range erase both reads and writes its range.
//   3. Commits that are all on the reading side, or all on the writing side, of a tree node do not wait for each other.
//   4. A present key is guarded by FOR SHARE, which overtakes waiting writers. Both therefore queue at the key's gate.
//      A commit that has escalated its writes and finds one of their rows locked queues at the tree's gate instead.
//   5. Every commit reads a catalogue key, so those have only their own gates and need no row locks.
//
// All clients must agree on the numbers: see docs/formats/remote.md.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/remote/driver.hpp>

#include <algorithm>
#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <span>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::postgres::detail {

// Announce all writes and ranges, call end_writes(), announce the keys that are only read, and call finish(). Keys
// and ranges must outlive the object.
class Gates {
public:
    // Advisory locks have only two modes, so a gate with two sides consists of two locks. Each side holds its own lock
    // in shared mode, and takes the other one exclusively for a moment. Both start with the writers' lock, whose queue
    // makes the gate fair.
    enum Mode : std::uint8_t {
        shared,
        exclusive,
        writing_side,
        reading_side,
        both_sides,
        shared_if_contended, // held only if the commit had to wait for it
    };
    static constexpr std::uint64_t mode_bits = 15;

    explicit Gates(std::uint64_t store) noexcept : store_(store) {}

    void write_key(Bytes key) {
        if (!add_key(writes_, key)) add(Kind::key, key, exclusive);
    }

    // Announces a later read_key() of an absent key.
    void expect_absent(Bytes key) {
        if (const auto tree = tree_of(key)) reads_.try_emplace(*tree);
    }

    void erase_range(const Range& range) {
        read_range(range);
        add_range(writes_, range);
        if (const auto tree = tree_of(range.from)) add(Kind::row_locks, *tree, writing_side);
    }

    void end_writes() { mark(writes_, writing_side); }

    void read_range(const Range& range) { add_range(reads_, range); }

    // Returns false if the commit must also lock the key's row.
    bool read_key(Bytes key, bool is_absent) {
        const std::optional<Bytes> tree = tree_of(key);
        // Commits that escalate over a key that they also read, or the reverse, would run one at a time.
        const auto is_above = [&](Bytes escalated) { return key.starts_with(escalated) && tree_of(escalated) == tree; };
        const auto fits_tree = [&] {
            return !writes_.contains(*tree) ||
                   (reads_[*tree].size() < 2 * children_max && std::ranges::none_of(escalated_, is_above));
        };
        if (!tree || (is_absent && fits_tree())) {
            if (!add_key(reads_, key)) add(Kind::key, key, shared);
            return true;
        }
        add(Kind::row_locks, *tree, reading_side); // a range tombstone would not wait for the row
        add(Kind::key, key, shared_if_contended);
        trees_with_row_locks_.insert(*tree);
        return false;
    }

    // Each element is the number of a gate plus its Mode.
    struct Lists {
        std::vector<std::uint64_t> usual;
        std::vector<std::uint64_t> contended{}; // empty unless writes were escalated
    };

    Lists finish() {
        mark(reads_, reading_side);
        if (takes_store_ || writes_.size() + reads_.size() + trees_with_row_locks_.size() + catalogue_keys_ > trees_max)
            return {{number_of(Kind::store, {}) | exclusive}};
        add(Kind::store, {}, shared);
        Lists lists{merge()};
        for (const Bytes start : escalated_) add(Kind::row_locks, tree_of(start).value_or(Bytes()), writing_side);
        if (!escalated_.empty()) lists.contended = merge();
        return lists;
    }

private:
    std::vector<std::uint64_t> merge() {
        std::ranges::sort(gates_);
        std::vector<std::uint64_t> merged;
        for (const std::uint64_t gate : gates_) {
            const std::uint64_t number = gate & ~mode_bits;
            if (merged.empty() || (merged.back() & ~mode_bits) != number) merged.push_back(gate);
            const std::uint64_t held = merged.back() & mode_bits;
            if (held == writing_side && gate == (number | reading_side)) merged.back() = number | both_sides;
            if (held == shared && gate == (number | exclusive)) merged.back() = number | exclusive;
        }
        return merged;
    }

    // A tree node has two gates. At the first, a reader of the whole node meets the writers of any part of it. At the
    // second, a writer of the whole node meets the readers of a part.
    enum class Kind : std::uint8_t { store, key, whole_read, whole_write, row_locks };

    // A key, or all keys that start with `bytes`.
    struct Target {
        Bytes bytes;
        bool is_key;
        auto operator<=>(const Target&) const = default;
    };
    using Trees = std::map<Bytes, std::vector<Target>>;

    struct Node {
        std::span<const Target> targets;
        std::size_t root_bytes;
        std::size_t bytes; // of its prefix, or npos if it is a key
    };

    static constexpr std::size_t children_max = 12;
    static constexpr std::size_t trees_max = 256;

    std::uint64_t number_of(Kind kind, Bytes bytes) const noexcept {
        return mix(checksum64(bytes, store_), static_cast<std::uint64_t>(kind)) & ~mode_bits;
    }
    void add(Kind kind, Bytes bytes, Mode mode) { gates_.push_back(number_of(kind, bytes) | mode); }

    // Returns the prefix of the key's collection, an empty one for a plain key, and nothing for the catalogue.
    static std::optional<Bytes> tree_of(Bytes key) noexcept {
        if (!is_row_key(key)) return Bytes();
        const std::size_t at = key.starts_with(table_marker) ? table_marker.size() : row_marker.size();
        const std::size_t first = at < key.size() ? static_cast<unsigned char>(key[at]) : 0;
        const std::size_t bytes = at + 1 + (first > 0xf7 ? first - 0xf7 : 0);
        if (is_in_catalogue(key) || key.size() < bytes) return std::nullopt;
        return key.substr(0, bytes);
    }

    // Returns the length of the next node's prefix on the path to `key`, or npos. Ranges tend to end with a field, so
    // runs of zeros and words get a node only at every fourth byte. The result depends on no byte after that prefix.
    static std::size_t next_node(Bytes key, const Node& parent) noexcept {
        const auto is_text = [&](std::size_t at) { return key[at] >= ' ' && key[at] <= '~'; };
        for (std::size_t at = parent.bytes; at < key.size(); ++at) {
            const int lower = key[at] | 0x20;
            const bool is_in_word = at >= parent.root_bytes + 2 && is_text(at - 2) && is_text(at - 1) && is_text(at) &&
                                    lower >= 'a' && lower <= 'z';
            if ((at - parent.root_bytes) % 4 == 3 || (key[at] != 0 && !is_in_word)) return at + 1;
        }
        return Bytes::npos;
    }

    bool add_key(Trees& trees, Bytes key) {
        const std::optional<Bytes> tree = tree_of(key);
        if (tree) trees[*tree].push_back({key, true});
        catalogue_keys_ += !tree;
        return tree.has_value();
    }

    static bool covers(Bytes start, const Range& range) {
        const std::optional<std::string> end = prefix(start).to;
        return !end || (range.to && *range.to <= *end);
    }

    // Covers the range with its longest common prefix, or with a few that are one byte longer.
    void add_range(Trees& trees, const Range& range) {
        const std::optional<Bytes> tree = tree_of(range.from);
        const bool is_plain = range.from >= rows_end || (range.to && *range.to <= row_marker);
        if (!tree || (tree->empty() ? !is_plain : !covers(*tree, range))) return void(takes_store_ = true);
        const Bytes low = range.from;
        const Bytes high = range.to ? Bytes(*range.to) : Bytes();
        auto common = static_cast<std::size_t>(std::ranges::mismatch(low, high).in1 - low.begin());
        const std::size_t equal = common;
        while (common < low.size() && covers(low.substr(0, common + 1), range)) ++common;
        std::vector<Target>& targets = trees[*tree];
        if (common == equal && common < low.size() && common < high.size()) {
            const std::size_t first = static_cast<unsigned char>(low[common]);
            const std::size_t end = static_cast<unsigned char>(high[common]) + std::size_t{high.size() > common + 1};
            for (std::size_t byte = first; end - first <= children_max && byte < end; ++byte)
                targets.push_back({prefixes_.emplace_back(low.substr(0, common)) += static_cast<char>(byte), false});
            if (end - first <= children_max) return;
        }
        targets.push_back({low.substr(0, common), false});
    }

    // Adds the children of `parent` that lead to its targets. Returns false if it must be locked as a whole.
    static bool add_children(std::vector<Node>& nodes, const Node parent, std::size_t nodes_max) {
        const std::size_t before = nodes.size();
        for (std::span<const Target> rest = parent.targets; !rest.empty();) {
            const Target& first = rest.front();
            const std::size_t bytes = next_node(first.bytes, parent);
            if (nodes.size() >= nodes_max || (bytes == Bytes::npos && !first.is_key))
                return nodes.resize(before), false;
            const auto end = std::ranges::partition_point(rest, [&](const Target& other) {
                return bytes == Bytes::npos ? other == first : other.bytes.starts_with(first.bytes.substr(0, bytes));
            });
            nodes.push_back({{rest.begin(), end}, parent.root_bytes, bytes});
            rest = {end, rest.end()};
        }
        return true;
    }

    // Descends into all trees breadth first, as long as there are few nodes. A tree that the commit both reads and
    // writes gets more, because an escalation there may exclude all commits of the same kind.
    void mark(Trees& trees, Mode side) {
        std::vector<Node> nodes;
        for (auto& [root, targets] : trees) {
            std::ranges::sort(targets);
            if (!targets.empty()) nodes.push_back({targets, root.size(), root.size()});
        }
        const std::size_t nodes_max = std::min<std::size_t>(24 + 8 * trees.size(), 64);
        for (std::size_t n = 0; n < nodes.size(); ++n) {
            const Bytes start = nodes[n].targets.front().bytes.substr(0, nodes[n].bytes);
            if (nodes[n].bytes == Bytes::npos) {
                add(Kind::key, start, side == writing_side ? exclusive : shared);
                continue;
            }
            const Bytes root = start.substr(0, nodes[n].root_bytes);
            const std::size_t limit = reads_.contains(root) && writes_.contains(root)
                                          ? std::min(nodes_max + 64, nodes.size() + 4 * children_max)
                                          : std::min(nodes_max, nodes.size() + children_max);
            const bool is_whole = !add_children(nodes, nodes[n], limit);
            if (side == writing_side || is_whole) add(Kind::whole_read, start, side);
            if (is_whole == (side == writing_side)) add(Kind::whole_write, start, side);
            if (is_whole && side == writing_side) escalated_.push_back(start);
        }
    }

    const std::uint64_t store_;
    Trees writes_{};
    Trees reads_{};
    std::set<Bytes> trees_with_row_locks_{};
    std::size_t catalogue_keys_ = 0;
    bool takes_store_ = false;
    std::deque<std::string> prefixes_{};
    std::vector<Bytes> escalated_{};
    std::vector<std::uint64_t> gates_{};
};

} // namespace kvilt::inline KVILT_ABI::remote::postgres::detail
