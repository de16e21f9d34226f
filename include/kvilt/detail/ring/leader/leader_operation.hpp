// Base class for operations that need a group's leader: leader discovery and leader election.
// docs/decisions/0011-apply-rafts-rules-to-the-replicas.md
#pragma once

#include <kvilt/detail/ring/leader/parallel_operation.hpp>
#include <kvilt/detail/ring/node/damage.hpp>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

struct PollReply {
    NodeId node;
    GroupStatus status;
};

// Tries the coordinator's cached leader first. If there is none, or it does not answer or no longer leads, the
// operation polls a majority of the voters for their status. The replies identify either the leader or the most
// up-to-date replica, for which the operation then requests votes. Concurrent elections are safe, because each voter
// votes once per term; threads of one process take turns (see ElectionLocks).
//
// A leader whose storage fails a request is replaced by an ordinary election, so safety needs no further argument.
template <class Coordinator>
class LeaderOperation : public ParallelOperation<Coordinator> {
public:
    using Base = ParallelOperation<Coordinator>;
    using R = typename Coordinator::Replication;

    using Base::Base;

protected:
    // The leader may have been deposed in the meantime. In that case, call find_leader() again.
    virtual void on_leader_found(const Leader& leader) = 0;
    virtual void on_no_leader(const std::string& why) = 0;

    // `without` has forgotten its votes, so it is not asked to vote. The nodes in `lost` have lost their disks and
    // cannot vote either; if the remaining voters are not a majority, they must be unanimous.
    void set_group(GroupId group, NodeId without = no_node, const std::vector<NodeId>& lost = {}) {
        const auto& placement = this->coordinator().placement();
        this->enter_latest_placement();
        group_ = group;
        replicas_.assign(placement.replicas_of(group).begin(), placement.replicas_of(group).end());
        voters_ = replicas_;
        if constexpr (R::all_nodes_vote)
            for (std::uint32_t node = 0; node < placement.nodes(); ++node)
                if (!is_replica(NodeId{node})) voters_.push_back(NodeId{node});
        non_voters_ = lost;
        if (without != no_node) non_voters_.push_back(without);
        needed_ = voters_.size() / 2 + 1;
        if (!non_voters_.empty())
            needed_ = std::min(
                needed_, static_cast<std::size_t>(std::count_if(voters_.begin(), voters_.end(), [&](NodeId voter) {
                    return !among(non_voters_, voter);
                })));
        tried_.clear();
        excluded_.clear();
        failed_.clear();
        attempts_ = 0;
        needed_replica_ = no_node;
    }

    GroupId group() const noexcept { return group_; }
    const std::vector<NodeId>& replicas() const noexcept { return replicas_; }
    // Returns false if the replica is down or is still receiving the group's shards.
    bool can_answer(NodeId replica) const {
        const auto& placement = this->coordinator().placement();
        return this->coordinator().alive(replica) && !placement.may_lack(placement.first_shard(group_), replica);
    }
    std::size_t alive_replicas() const {
        return static_cast<std::size_t>(
            std::count_if(replicas_.begin(), replicas_.end(), [&](NodeId replica) { return can_answer(replica); }));
    }

    // Calls on_leader_found() or on_no_leader(), either immediately or later.
    void find_leader() {
        const auto cached = this->coordinator().leader_cache().leader(group_);
        if (cached && may_lead(*cached) && !tried(*cached)) return use_leader(*cached);
        poll_voters();
    }

    // Polls the voters, bypassing the leader cache. Call it after a rejection has revealed a fence.
    void poll_voters() {
        if (++attempts_ > attempts_max || this->is_outdated()) return give_up();
        take_turn_in_group();
        ++round_;
        poll_replies_.clear();
        this->enter_latest_fence_epoch();
        std::size_t asked = 0;
        for (const NodeId voter : voters_) {
            if (!may_vote(voter)) continue;
            this->ask(voter, Purpose::poll_voters, round_, group_message(MessageKind::group_status));
            ++asked;
        }
        if (asked < needed_) give_up();
    }

    void take_turn_in_group() {
        if (auto* const locks = this->coordinator().election_locks()) this->take_turn(locks->of(group_));
    }

    // If the refusal is a storage failure, this operation no longer accepts the node as a leader.
    void note_refusal(NodeId node, Errc code, Bytes why) {
        if (!is_storage_failure(code)) return;
        failed_.push_back(node);
        excluded_.push_back(node);
        failure_code_ = code;
        failure_reason_ = "; " + name_of(node) + " has failed: " + std::string(why);
    }
    // Call when the leader has refused a request. Returns true if the caller should find another leader, because a
    // replica other than `besides` may do better. If all disks are full, the leader stays and continues to serve reads.
    bool gives_up_leader(NodeId leader, Errc code, Bytes why, NodeId besides = no_node) {
        const auto can_take_over = [&](NodeId replica) {
            if (code == Errc::full && this->coordinator().may_be_full(replica)) return false;
            return replica != leader && replica != besides && can_answer(replica) && !among(failed_, replica) &&
                   !among(non_voters_, replica) && (code == Errc::corruption || !this->coordinator().suspects(replica));
        };
        if (!is_storage_failure(code) || std::none_of(replicas_.begin(), replicas_.end(), can_take_over)) return false;
        note_refusal(leader, code, why);
        return true;
    }
    // The error code to report from on_no_leader().
    Errc no_leader_code() const {
        if (!failed_.empty() && failure_code_ == Errc::full) return Errc::full; // those with room lack writes
        const auto has_failed = [this](NodeId replica) { return among(failed_, replica); };
        return std::all_of(replicas_.begin(), replicas_.end(), has_failed) ? failure_code_ : Errc::unavailable;
    }

    // Returns whether the node is suspect or has failed, and the others can elect a leader without it.
    bool avoids(NodeId node) const {
        if ((!this->coordinator().suspects(node) || node == needed_replica_) && !among(failed_, node)) return false;
        const auto is_healthy = [this](NodeId voter) {
            return !among(non_voters_, voter) && !among(failed_, voter) &&
                   this->coordinator().liveness(voter) == Liveness::alive;
        };
        return static_cast<std::size_t>(std::count_if(voters_.begin(), voters_.end(), is_healthy)) >= needed_ &&
               std::any_of(replicas_.begin(), replicas_.end(),
                           [&](NodeId replica) { return is_healthy(replica) && can_answer(replica); });
    }
    bool gives_up_on(const SentRequest& sent) const final {
        // A leader that is merely full will answer, and so spares a write an unknown outcome.
        const bool is_in_vain = sent.purpose == Purpose::request && this->coordinator().is_out(sent.node);
        return (is_election_message(sent) || is_in_vain) && avoids(sent.node);
    }

    void suspect_leader(const Leader& leader) { this->coordinator().leader_cache().suspect_leader(group_, leader); }

    // Call before a client learns of a write that only one replica may have, and when both have reached a position.
    void note_acknowledged([[maybe_unused]] Position at) {
        if constexpr (R::replication_factor == 2)
            if (auto* const leases = this->coordinator().leases()) leases->acknowledge(group_, {at.term, at.sequence});
    }

    void observe_term(const GroupStatus& status) {
        this->coordinator().leader_cache().observe_term(group_, status.current_term);
    }

    // Builds a message for the group, optionally with a term and its leader.
    Message group_message(MessageKind kind, const Leader& leader = {}) const {
        return {.kind = kind,
                .leader = leader.node,
                .term = leader.term,
                .shard = this->coordinator().placement().first_shard(group_)};
    }

    // Returns a term above any that only lost or absent disks know of, since such a disk may come back. The others may
    // have forgotten a term, if one of them is an old copy: see NodeLifecycle::start_front().
    std::uint64_t term_after_loss() const noexcept { return this->coordinator().fence_epoch() << 20; }

    bool is_election_message(const SentRequest& sent) const noexcept { return sent.purpose <= Purpose::begin_term; }
    void on_election_reply(const SentRequest& sent, const GroupStatus& status) {
        if (sent.round != round_) return;
        observe_term(status);
        switch (sent.purpose) {
        case Purpose::poll_voters:
            poll_replies_.push_back({sent.node, status});
            if (is_poll_valid()) conclude_poll();
            break;
        case Purpose::request_vote:
            if (status.done) granted_.push_back(sent.node);
            conclude_votes();
            break;
        case Purpose::begin_term:
            if (!status.done) return poll_voters();
            this->coordinator().leader_cache().confirm_leader(group_, candidate_);
            ++round_;
            return use_leader(candidate_);
        default:
            break;
        }
    }
    // Handles a voter that rejected the request or did not answer.
    void on_election_failure(const SentRequest& sent) {
        if (sent.round != round_) return;
        switch (sent.purpose) {
        case Purpose::poll_voters:
            if (waits_for_poll()) break;
            if (is_poll_valid()) return conclude_poll();
            this->is_fenced() ? poll_voters() : give_up();
            break;
        case Purpose::request_vote:
            if (sent.node == candidate_.node) exclude(sent.node);
            conclude_votes();
            break;
        case Purpose::begin_term:
            exclude(sent.node);
            poll_voters();
            break;
        default:
            break;
        }
    }

private:
    static constexpr std::size_t attempts_max = 6;

    bool is_replica(NodeId node) const noexcept { return among(replicas_, node); }
    // Null unless the node has answered the current poll, which asks each voter once.
    const GroupStatus* polled_status(NodeId node) const noexcept {
        for (const PollReply& reply : poll_replies_)
            if (reply.node == node) return &reply.status;
        return nullptr;
    }
    bool is_poll_valid() const {
        return poll_replies_.size() >= needed_ &&
               std::any_of(poll_replies_.begin(), poll_replies_.end(),
                           [this](const PollReply& poll_reply) { return is_replica(poll_reply.node); });
    }
    bool waits_for_poll() const { return this->waits_for(Purpose::poll_voters, round_); }
    bool may_vote(NodeId node) const {
        return !among(non_voters_, node) && this->coordinator().alive(node) && !avoids(node);
    }
    bool may_lead(const Leader& leader) const {
        return is_replica(leader.node) && this->coordinator().alive(leader.node) && !among(failed_, leader.node) &&
               !avoids(leader.node);
    }
    bool tried(const Leader& leader) const { return std::find(tried_.begin(), tried_.end(), leader) != tried_.end(); }

    void use_leader(const Leader& leader) {
        this->end_turn();
        tried_.push_back(leader);
        on_leader_found(leader);
    }

    void give_up() {
        this->end_turn();
        ++round_;
        on_no_leader("the replica group has no leader, and " + std::to_string(needed_) + " of " +
                     std::to_string(voters_.size()) + " nodes must be reachable to elect one" +
                     (failed_.empty() ? "" : failure_reason_));
    }

    // Any majority of the voters knows the last elected leader, if it still leads. If the replies name none, waits for
    // the remaining voters before starting an election: one of them may lead by now, and deposing it would leave the
    // outcome of its writes unknown.
    void conclude_poll() {
        Leader last{};
        for (const auto& [node, status] : poll_replies_)
            if (status.current_term > last.term || (status.current_term == last.term && status.is_leader))
                last = {status.current_term, status.is_leader ? node : NodeId{status.leader}};
        const GroupStatus* const polled = polled_status(last.node);
        const bool is_leader = polled != nullptr && polled->is_leader && polled->current_term == last.term;
        auto& leader_cache = this->coordinator().leader_cache();
        if (const std::uint64_t term = leader_cache.term(group_); last.term < term) {
            if (waits_for_poll()) return;
            return std::exchange(polled_for_term_, term) == term ? elect(term + 1) : poll_voters();
        }
        const bool may_still_lead = polled == nullptr && !tried(last) && !leader_cache.is_suspected(group_, last);
        if (last.term != 0 && may_lead(last) && (is_leader || may_still_lead)) {
            is_leader ? leader_cache.confirm_leader(group_, last) : leader_cache.set_leader(group_, last);
            ++round_;
            return use_leader(last);
        }
        if (waits_for_poll()) return;
        if (polled != nullptr && may_begin(*polled, last)) return propose(last, polled->position);
        elect(last.term + 1);
    }

    // Returns whether the node has votes for a term that it has not started yet, because another operation is about to
    // ask it to. A later term would end that term and leave the outcome of its writes unknown, so this operation
    // completes the election instead. It does so only once per term, because the vote may be split. The node may have
    // been polled before it voted.
    bool may_begin(const GroupStatus& status, const Leader& last) {
        if (status.position.term >= last.term) return false;
        return !among(excluded_, last.node) && std::exchange(completed_term_, last.term) != last.term;
    }

    // Nominates the replica with the latest position. Ties go to one that is not torn, and then to the first in
    // preference order. A torn replica may hold part of a commit, so it leads only if no other can ever do better.
    void elect(std::uint64_t term) {
        const auto rank = [](const PollReply& one) { return std::pair(one.status.position, !one.status.is_torn); };
        const PollReply* best = nullptr;
        for (const NodeId replica : replicas_)
            for (const PollReply& poll_reply : poll_replies_)
                if (poll_reply.node == replica && !among(excluded_, replica) &&
                    (best == nullptr || rank(*best) < rank(poll_reply)))
                    best = &poll_reply;
        if (best == nullptr || (best->status.is_torn && !has_heard_from_all_replicas())) return give_up();
        if (needed_ < voters_.size() / 2 + 1 || !has_heard_from_all_replicas())
            term = std::max(term, term_after_loss());
        propose({term, best->node}, best->status.position);
    }

    // Disregards those that have lost their disks.
    bool has_heard_from_all_replicas() const {
        return std::all_of(replicas_.begin(), replicas_.end(), [&](NodeId replica) {
            return among(non_voters_, replica) || (!among(excluded_, replica) && polled_status(replica) != nullptr);
        });
    }

    // Of two replicas, one must not replace the other while it lacks acknowledged writes, which that would discard. If
    // one was absent at open(), only outages are known. A partition leaves the majority free to continue.
    bool would_discard_writes(NodeId candidate, Position position, NodeId other) const {
        const bool has_stood = polled_status(other) != nullptr && !among(excluded_, other);
        if (other == candidate || has_stood || among(non_voters_, other)) return false;
        if (const auto* const leases = this->coordinator().leases()) {
            const auto [term, sequence] = leases->acknowledged(group_);
            if (term != 0 && position >= Position{term, sequence}) return false;
            if (term != 0 && !this->coordinator().is_cut_off_from(other)) return true;
        }
        return this->coordinator().has_missed(candidate, other);
    }
    // A replica that is merely slow remains the leader, so that the other one can catch up with it.
    void insist_on(NodeId replica) {
        if (this->coordinator().alive(replica) && !among(excluded_, replica) &&
            std::exchange(needed_replica_, replica) != replica)
            return poll_voters();
        this->end_turn();
        ++round_;
        on_no_leader(name_of(replica) + " is out of service and may have the only copy of some writes: start() it " +
                     "or, if its disk is lost, rebuild() it" + (failed_.empty() ? "" : failure_reason_));
    }

    void propose(const Leader& candidate, Position position) {
        if constexpr (R::replication_factor == 2)
            for (const NodeId other : replicas_)
                if (would_discard_writes(candidate.node, position, other)) return insist_on(other);
        candidate_ = candidate;
        ++round_;
        granted_.clear();
        // A leader that merely cannot read must step down too, or other coordinators would keep sending it writes.
        for (const NodeId voter : voters_)
            if (may_vote(voter) ||
                (among(failed_, voter) && !among(non_voters_, voter) && !this->coordinator().suspects(voter)))
                this->ask(voter, Purpose::request_vote, round_, group_message(MessageKind::request_vote, candidate_),
                          {position.encode(), {}});
    }

    void exclude(NodeId node) {
        if (!this->is_fenced()) excluded_.push_back(node);
    }

    void conclude_votes() {
        if (granted_.size() >= needed_ && among(granted_, candidate_.node)) {
            ++round_;
            this->ask(candidate_.node, Purpose::begin_term, round_, group_message(MessageKind::begin_term, candidate_));
        } else if (!this->waits_for(Purpose::request_vote, round_)) {
            poll_voters();
        }
    }

    GroupId group_ = 0;
    std::vector<NodeId> replicas_{};
    std::vector<NodeId> voters_{};     // replicas first
    std::vector<NodeId> non_voters_{}; // nodes that cannot vote
    std::size_t needed_ = 0;           // quorum size, for votes and polls
    std::vector<Leader> tried_{};
    std::vector<NodeId> excluded_{};        // failed candidates, whose WAL may be full or corrupt
    std::vector<NodeId> failed_{};          // nodes whose storage has failed a request of this operation
    Errc failure_code_ = Errc::unavailable; // of the last such request
    std::string failure_reason_{};
    NodeId needed_replica_ = no_node; // not avoided although it is suspect
    std::size_t attempts_ = 0;
    std::uint64_t round_ = 0;
    std::vector<PollReply> poll_replies_{};
    std::uint64_t polled_for_term_ = 0; // term of another operation's election, possibly newer than our poll
    std::uint64_t completed_term_ = 0;  // term of the last such election that this operation completed
    Leader candidate_{};
    std::vector<NodeId> granted_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
