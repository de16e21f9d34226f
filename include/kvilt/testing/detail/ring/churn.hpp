// Generates random membership changes for a ring's fault schedule. See docs/design/testing.md.
#pragma once

#include <kvilt/core/duration.hpp>
#include <kvilt/testing/sim/nemesis.hpp>

#include <algorithm>
#include <cstddef>
#include <tuple>

namespace kvilt::inline KVILT_ABI::testing::sim::detail {

/// Configures the membership changes that churn() generates.
struct ChurnOptions {
    std::uint64_t seed = 1;        ///< Determines the changes.
    std::size_t nodes = 3;         ///< The initial number of nodes.
    Duration duration = 200ms;     ///< The period within which the changes start. Must be positive.
    std::size_t changes = 3;       ///< The total number of joins, leaves, removals and capacity changes.
    std::size_t joins_max = 2;     ///< The maximum number of joins among `changes`.
    std::int64_t capacity_max = 3; ///< The maximum capacity that a node is given. Must be at least 1.
    std::size_t replacements = 0;  ///< The number of node replacements, in addition to `changes`.
    std::size_t moves = 0;         ///< The number of shard moves, in addition to `changes`.
    /// The number of shard splits, in addition to `changes`. The partition policy must support splitting.
    std::size_t splits = 0;
    std::uint64_t keys = 1; ///< The number of client keys to choose from for moves and splits; see ClientOptions::keys.
};

/// Returns random membership changes, sorted by start time, to add to RingOptions::faults.
///
/// At least one of them is a join, unless `changes` or `joins_max` is 0. The simulation skips any change that is
/// impossible when it falls due, such as the departure of a node that has not joined yet.
inline Faults churn(const ChurnOptions& options) {
    DeterministicRandom random(mix(options.seed, 0x6368));
    Faults changes;
    std::size_t joins = 0;
    while (changes.size() < options.changes) {
        using enum Fault::Kind;
        const std::uint64_t what = changes.empty() ? 0 : random.below(100);
        Fault change{.kind = what < 40 ? join : what < 60 ? leave : what < 80 ? remove : set_capacity};
        if (change.kind == join && joins == options.joins_max) change.kind = leave;
        change.start_us = change.end_us = random.below(to_us(options.duration));
        change.node.number = static_cast<std::uint32_t>(random.below(options.nodes + options.joins_max));
        if (change.kind == join) {
            change.node = no_node;
            ++joins;
        }
        if (change.kind == join || change.kind == set_capacity)
            change.amount =
                random.below(2) == 0
                    ? 1
                    : 1 + static_cast<std::int64_t>(random.below(static_cast<std::uint64_t>(options.capacity_max)));
        changes.push_back(change);
    }
    const auto add = [&](Fault::Kind kind, std::size_t count) {
        for (; count != 0; --count) {
            Fault change{.kind = kind, .node = no_node};
            change.start_us = change.end_us = random.below(to_us(options.duration));
            if (kind != Fault::Kind::split_shard)
                change.node.number = static_cast<std::uint32_t>(random.below(options.nodes + options.joins_max));
            if (change.names_key()) change.amount = static_cast<std::int64_t>(random.below(options.keys));
            changes.push_back(change);
        }
    };
    add(Fault::Kind::replace, options.replacements);
    add(Fault::Kind::move_shard, options.moves);
    add(Fault::Kind::split_shard, options.splits);
    std::sort(changes.begin(), changes.end(),
              [](const Fault& a, const Fault& b) { return std::tie(a.start_us, a) < std::tie(b.start_us, b); });
    return changes;
}

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
