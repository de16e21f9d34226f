// Estimates the size of a key range in an ordered memtable, without visiting all of its keys.
#pragma once

#include <kvilt/core/range.hpp>
#include <kvilt/core/storage/record.hpp>

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// A memtable keeps no subtree sizes, because they would slow down every write. This class instead treats the keys as a
// trie, which it explores with seeks, and samples paths through it as in Knuth, "Estimating the efficiency of backtrack
// programs", 1975.
//
// 1. At each node it finds every child. Children with only a few keys are counted exactly, so the estimate is 0 only if
//    the range is empty, and a few stray keys do not distort it.
// 2. The node's budget of paths is divided among the other children. If they outnumber the paths, evenly spaced ones
//    stand for the rest.
// 3. The cost depends on the fan-out and the depth of the trie, but not on the number of keys.
//
// The caller must hold an epoch pin. A writer may change the index concurrently.
template <class Index>
class MemTableSize {
public:
    explicit MemTableSize(const Index& index) : cursor_(index) {}

    // Returns the estimated bytes of the newest records of the keys in `range`.
    std::uint64_t of(const Range& range) { return estimate(range, paths_max, 0); }

private:
    static constexpr std::size_t paths_max = 16;
    static constexpr std::size_t depth_max = 64; // bounds the recursion; deeper nodes are counted exactly
    static constexpr std::size_t few_in_range = 32;
    static constexpr std::size_t few_in_child = 3;

    bool is_in(const Range& range) const { return cursor_.valid() && range.before_end(cursor_.record()->key()); }

    // Steps over up to `keys` keys of `range`, and returns their size.
    std::uint64_t walk(const Range& range, std::size_t keys) {
        std::uint64_t bytes = 0;
        for (; keys > 0 && is_in(range); --keys, cursor_.next()) bytes += cursor_.record()->bytes();
        return bytes;
    }

    // Returns the part of `range` that starts at `first` and shares the first `shared` + 1 bytes of that key.
    static Range child_at(const Range& range, Bytes first, std::size_t shared) {
        Range child = first.size() > shared ? prefix(first.substr(0, shared + 1)) : between(first, first);
        child.from = first;
        if (!child.to || !range.before_end(*child.to)) child.to = range.to;
        return child;
    }

    [[KVILT_NOINLINE]] std::uint64_t estimate(const Range& range, std::size_t paths, std::size_t depth) {
        cursor_.seek(range.from);
        if (!is_in(range)) return 0;
        const Bytes first = cursor_.record()->key();
        const std::uint64_t walked = walk(range, depth < depth_max ? few_in_range : ~std::size_t{0});
        if (!is_in(range)) return walked;
        range.to ? cursor_.seek_before(*range.to) : cursor_.seek_last();
        const Bytes last = cursor_.valid() ? cursor_.record()->key() : first;
        std::size_t shared = 0;
        while (shared < first.size() && shared < last.size() && first[shared] == last[shared]) ++shared;

        std::uint64_t exact = 0;
        std::vector<Bytes> large; // the first key of each child that is not counted exactly
        for (cursor_.seek(first); is_in(range);) {
            const Bytes key = cursor_.record()->key();
            const Range child = child_at(range, key, shared);
            const std::uint64_t bytes = walk(child, few_in_child);
            if (!is_in(child)) {
                exact += bytes;
                continue;
            }
            large.push_back(key);
            if (!child.to) break;
            cursor_.seek(*child.to);
        }
        const std::size_t samples = std::min(large.size(), paths);
        std::uint64_t sampled = 0;
        for (std::size_t n = 0; n < samples; ++n) {
            const Bytes key = large[(2 * n + 1) * large.size() / (2 * samples)];
            sampled += estimate(child_at(range, key, shared), paths / samples, depth + 1);
        }
        return samples == 0 ? exact : exact + sampled * large.size() / samples;
    }

    typename Index::Cursor cursor_;
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
