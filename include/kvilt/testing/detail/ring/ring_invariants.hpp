// Checks the nodes of a simulated ring between two events. See docs/design/testing.md.
#pragma once

#include <kvilt/detail/engine/invariants.hpp>
#include <kvilt/testing/detail/ring/ring_clients.hpp>

#include <map>
#include <string>
#include <utility>
#include <vector>

/// @cond
namespace kvilt::inline KVILT_ABI::testing::sim::detail {

// Finds a violation as soon as it exists, even if no client ever observes it:
//
// 1. Each engine satisfies engine::InvariantChecker, and stores only well-formed cells.
// 2. A term of a group has at most one leader.
// 3. A stamp of a key always stands for the same values, on every node. The exception is a timestamp from a node with a
//    clock of its own, once any node has restarted: only replicas record timestamps, so a coordinator can repeat one.
//    The conflict policy then breaks the tie by value.
// 4. No write appears twice among the siblings of a key. Simulated clients never repeat a value.
// 5. While a node runs, its fence epoch never decreases.
// 6. Without leaders, each cell that a running node stores covers the previous one, unless that could be purged.
//
// Not thread-safe.
template <class Ring>
class RingInvariants {
public:
    // Returns the first violation so far, or an empty string.
    const std::string& violation() const noexcept { return violation_; }

    // Does nothing unless the node has written or restarted since the last call.
    void check(RingNode<Ring>& node, std::uint32_t keys) {
        if (!node.is_serving() || !violation_.empty()) return;
        auto& member = node.member();
        Seen& seen = seen_[node.self()];
        if (node.runs() > 1 && has_own_timestamps()) stamps_may_repeat_ = true;
        if (seen.run != node.runs()) seen = {.run = node.runs()};
        if (std::exchange(seen.writes, member.metadata().writes()) == member.metadata().writes()) return;
        violation_ = engine::check_invariants(member.engine());
        require(seen.fence_epoch <= member.metadata().fence_epoch(), "the fence epoch has decreased");
        seen.fence_epoch = member.metadata().fence_epoch();
        for (std::uint32_t key = 0; key < keys && member.knows_members(); ++key)
            check_key(node, RingClients<Ring>::key_of(key), seen);
        if (!violation_.empty()) violation_ = "node " + std::to_string(node.self().number) + ": " + violation_;
    }

private:
    using C = typename Ring::Conflict;

    static bool has_own_timestamps() {
        return !Ring::has_leader && !C::needs_current_value && !ring::ClockOf<C>::type::shared;
    }

    struct Seen {
        std::uint64_t run = 0;
        std::uint64_t writes = 0;
        std::uint64_t fence_epoch = 0;
        std::map<std::string, std::pair<std::string, std::string>> cells{}; // stamps and values that must be covered
    };

    void require(bool holds, const char* violation) {
        if (!holds && violation_.empty()) violation_ = violation;
    }

    void check_key(RingNode<Ring>& node, const std::string& key, Seen& seen) {
        const ShardId shard = node.placement().shard_of(key);
        if (!node.placement().is_replica(shard, node.self())) return void(seen.cells.erase(key));
        if constexpr (Ring::has_leader)
            if (const std::uint64_t term = node.member().leading_term(shard); term != 0)
                require(leaders_.try_emplace({key, term}, node.self()).first->second == node.self(),
                        "a term has two leaders");
        const auto found =
            node.member().replica_store().read_cold(shard, key, [&](const Cell& cell) { check_cell(key, cell, seen); });
        require(found.value_or(true) || !seen.cells.contains(key), "a value has disappeared");
    }

    void check_cell(const std::string& key, const Cell& cell, Seen& seen) {
        if (!C::well_formed(cell)) return require(false, "a cell is malformed");
        require(stamps_may_repeat_ ||
                    values_.try_emplace({key, std::string(cell.stamp)}, cell.value).first->second == cell.value,
                "a stamp has been used twice");
        std::vector<Bytes> siblings;
        C::for_each_value(cell, [&](Bytes value) {
            require(std::find(siblings.begin(), siblings.end(), value) == siblings.end(), "a write has two stamps");
            siblings.push_back(value);
        });
        if (const auto before = seen.cells.extract(key))
            require(C::covers(cell, {RecordKind::put, before.mapped().first, before.mapped().second}),
                    "a cell has been replaced by an older one");
        if (!Ring::has_leader && !ring::ReplicaStore<typename Ring::P>::is_purgeable(cell))
            seen.cells.try_emplace(key, cell.stamp, cell.value);
    }

    std::map<NodeId, Seen> seen_{};
    std::map<std::pair<std::string, std::uint64_t>, NodeId> leaders_{};   // by key and term
    std::map<std::pair<std::string, std::string>, std::string> values_{}; // by key and stamp
    bool stamps_may_repeat_ = false;
    std::string violation_{};
};

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
/// @endcond
