// Creates random changes of a ring's members, as steps of a schedule of faults.
// docs/design/testing.md
#pragma once

#include <kvilt/core/duration.hpp>
#include <kvilt/testing/sim/nemesis.hpp>

#include <algorithm>
#include <cstddef>
#include <tuple>

namespace kvilt::sim {

struct ChurnOptions {
    std::uint64_t seed = 1;
    std::size_t nodes = 3; // at the beginning
    Duration duration = 200ms;
    std::size_t changes = 3;
    std::size_t joins_max = 2;
    std::int64_t capacity_max = 3;
    // In addition to `changes`:
    std::size_t replacements = 0;
    std::size_t moves = 0;
    std::size_t splits = 0; // only if the partition policy can split shards
    std::uint64_t keys = 1; // of the clients
};

// The changes in the order of their times. One of them at least is a join, if there are any. A simulation leaves out a
// change that is impossible when its time comes, such as the leave of a node that has not joined yet.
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

} // namespace kvilt::sim
