// Tracks an operation's progress at each replica of a key: whether it was asked, was replaced by a fallback node, or
// has answered.
#pragma once

#include <kvilt/core/consistency_level.hpp>
#include <kvilt/core/node_id.hpp>
#include <kvilt/replication/concept.hpp>
#include <kvilt/ring/node_status.hpp>

#include <array>
#include <span>
#include <string>

namespace kvilt::inline KVILT_ABI::detail::ring {

template <std::size_t N>
class ReplicaSet {
public:
    enum class State : std::uint8_t { idle, asked, answered, failed };

    struct Target {
        NodeId replica{};
        NodeId asked = no_node; // the replica itself, or the fallback node standing in for it
        State state = State::idle;
        bool alive = false;      // the coordinator's view when the operation started
        bool is_suspect = false; // implies `alive`
    };

    explicit ReplicaSet(std::span<const NodeId> replicas) {
        for (std::size_t at = 0; at < N; ++at) targets_[at].replica = replicas[at];
    }
    template <class Coordinator>
    ReplicaSet(const Coordinator& coordinator, ShardId shard, ConsistencyLevel)
        : ReplicaSet(coordinator.placement().replicas(shard)) {}

    // Marks all replicas as not asked, for the next phase.
    void reset() noexcept {
        for (Target& target : targets_) {
            target.asked = no_node;
            target.state = State::idle;
        }
    }

    std::array<Target, N>& targets() noexcept { return targets_; }

    // Records the coordinator's view of each replica's liveness, and returns the number that are alive.
    template <class Coordinator>
    std::size_t count_alive(const Coordinator& coordinator) {
        std::size_t alive = 0;
        for (Target& target : targets_) {
            const Liveness liveness = coordinator.liveness(target.replica);
            alive += target.alive = liveness != Liveness::dead;
            target.is_suspect = liveness == Liveness::suspect;
        }
        return alive;
    }

    // counted() returns how many of `answers` count toward the quorum, and to_ask() how many replicas to ask for a
    // quorum of `needed`. With several sites, both depend on which replicas answer: see SiteReplicaSet.
    static constexpr std::size_t counted(std::size_t answers) noexcept { return answers; }
    static constexpr std::size_t to_ask(std::size_t needed) noexcept { return needed; }

    // For error messages.
    static std::string describe() { return std::to_string(N) + " replicas of the key"; }

    void ask(Target& target, NodeId node) noexcept {
        target.asked = node;
        target.state = State::asked;
    }

    // Returns the target that `from` answered for, or null if no reply from that node is expected. Duplicate replies
    // therefore count once.
    Target* record_reply(NodeId from, bool succeeded) noexcept {
        for (Target& target : targets_) {
            if (target.asked != from || target.state != State::asked) continue;
            target.state = succeeded ? State::answered : State::failed;
            return &target;
        }
        return nullptr;
    }

    std::size_t count(State state) const noexcept {
        std::size_t count = 0;
        for (const Target& target : targets_) count += target.state == state;
        return count;
    }

    bool includes(NodeId node) const noexcept {
        for (const Target& target : targets_)
            if (target.asked == node || target.replica == node) return true;
        return false;
    }

private:
    std::array<Target, N> targets_{};
};

// Selects the replica set types of a ring. <kvilt/ring/multi_leader.hpp> specializes it for rings with several sites.
template <ReplicationPolicy R>
struct ReplicaSetsOf {
    using ForRead = ReplicaSet<R::replication_factor>;
    using ForWrite = ReplicaSet<R::replication_factor>;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
