// Compares the replicas of a ring a piece at a time, so that each piece takes little time.
#pragma once

#include <kvilt/detail/ring/cluster.hpp>
#include <kvilt/detail/ring/maintenance/dirty_replicas.hpp>

#include <cstdint>
#include <memory>
#include <mutex>
#include <utility>

namespace kvilt::cluster {

// What a part of a comparison has done.
struct ComparedPart {
    std::uint64_t comparisons = 0;
    std::uint64_t cells = 0; // sent because a node lacked them
    std::uint64_t bytes = 0; // of all messages
};

// A piece is one shard on two nodes, or less if much differs. In a ring with leaders it is all followers of one node.
// If nodes start or stop meanwhile, the round goes on with the others.
template <class Ring>
class AntiEntropyRound {
public:
    // `all_nodes`: also those that are not in doubt.
    AntiEntropyRound(Cluster<Ring>& cluster, bool all_nodes)
        : cluster_(cluster), dirty_(cluster), all_nodes_(all_nodes || dirty_.any_refusals()) {}

    bool all_nodes() const noexcept { return all_nodes_; }
    bool failed() const noexcept { return failed_; }

    // Whether there is a reason for it.
    bool needed() const {
        for (std::uint32_t node = 0; node < cluster_.placement().nodes(); ++node)
            if (dirty_.any(NodeId{node})) return true;
        return all_nodes_;
    }

    // Does the next piece, with messages of about `bytes`. Returns false if there was none: then the round is over.
    bool step(std::uint64_t bytes, ComparedPart& done) {
        const std::lock_guard lock(cluster_.operator_mutex());
        const bool more = step_locked(bytes, done);
        if (!more && !failed_) dirty_.settle();
        return more;
    }

private:
    using Node = Member<Ring>;

    bool is_wanted(NodeId node) const { return all_nodes_ || dirty_.any(node); }

    bool step_locked(std::uint64_t bytes, ComparedPart& done) {
        const auto& placement = cluster_.placement();
        if constexpr (Ring::has_leader) {
            while (first_ < placement.nodes() &&
                   !(cluster_.node_slot(node(first_)).is_running() && is_wanted(node(first_))))
                ++first_;
            if (first_ == placement.nodes()) return false;
            repair_followers(node(first_++), done);
            return true;
        } else {
            for (; shard_ < placement.shards(); ++shard_, first_ = 0, second_ = 1) {
                const auto replicas = placement.replicas(shard_);
                for (; first_ < replicas.size(); ++first_, second_ = first_ + 1)
                    for (; second_ < replicas.size(); ++second_)
                        if (compare(replicas[first_], replicas[second_], bytes, done)) return true;
            }
            return false;
        }
    }
    static NodeId node(std::size_t number) { return NodeId{static_cast<std::uint32_t>(number)}; }

    // Returns false if there is nothing to do for these two nodes.
    bool compare(NodeId a, NodeId b, std::uint64_t bytes, ComparedPart& done) {
        const std::uint64_t run = std::exchange(run_, cluster_.node_slot(a).record().runs);
        if (run != run_) repair_.reset(); // it refers to a node that is gone
        if ((is_wanted(a) || is_wanted(b)) && cluster_.network().connected(a, b) &&
            cluster_.node_slot(b).is_running() && compare_running(a, b, bytes, done))
            return true;
        repair_.reset();
        return false;
    }
    bool compare_running(NodeId a, NodeId b, std::uint64_t bytes, ComparedPart& done) {
        return cluster_.node_slot(a).with([&](Node& member) {
            if (repair_ == nullptr) repair_.reset(new Repair(member.repair_with(b, shard_)));
            const std::uint64_t before = repair_->bytes();
            const bool over = repair_->run_part(bytes);
            done.bytes += repair_->bytes() - before;
            if (!over) return;
            ++done.comparisons;
            done.cells += repair_->received() + repair_->sent();
            const Result<void> result = repair_->result();
            repair_.reset();
            if (!result && result.error() == Errc::unavailable && !std::exchange(tried_again_, true)) return;
            tried_again_ = false;
            ++second_;
            if (result) return;
            failed_ = true;
            if (result.error() == Errc::corruption || result.error() == Errc::io)
                for (const NodeId node : {a, b})
                    cluster_.node_slot(node).change_record([](auto& record) { record.must_be_checked = true; });
        });
    }

    void repair_followers(NodeId node, ComparedPart& done) {
        typename Ring::RepairFollowers operation(cluster_.front_coordinator(), node);
        if (!operation.run()) failed_ = true;
        done.comparisons += operation.repaired_followers();
        done.cells += operation.cells_sent();
        done.bytes += operation.bytes();
    }

    using Repair = typename Ring::Repair;

    Cluster<Ring>& cluster_;
    DirtyReplicas<Cluster<Ring>> dirty_;
    bool all_nodes_;
    bool failed_ = false;
    ShardId shard_ = 0;
    std::size_t first_ = 0; // of the shard's replicas, those that are compared; with leaders a node
    std::size_t second_ = 1;
    bool tried_again_ = false; // after a refusal: a node may learn of a fence only by one
    std::unique_ptr<Repair> repair_{};
    std::uint64_t run_ = 0; // of the node that carries it out
};

} // namespace kvilt::cluster
