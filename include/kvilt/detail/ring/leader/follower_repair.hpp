// Repairs a ring with leaders by catching up all followers, group by group.
#pragma once

#include <kvilt/detail/ring/leader/follower_catch_up.hpp>
#include <kvilt/detail/ring/protocol/payload.hpp>

#include <algorithm>
#include <atomic>
#include <functional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Covers all groups, or only those that one node replicates. Skips unreachable replicas. Also skips groups without a
// leader, and reports that at the end. Afterwards, no repaired follower has a write from a previous leader that the
// current leader lacks.
template <class Coordinator>
class FollowerRepair : public FollowerCatchUp<Coordinator> {
public:
    using Base = FollowerCatchUp<Coordinator>;
    using typename Base::R;

    // With `local_handler`, the operation fills only this node, which other nodes cannot reach yet; requests to this
    // node go to the handler. In groups where the node votes without being a replica, it also recovers the terms in
    // which it may have voted. All other nodes must have been fenced, except those in `lost`, whose disks are gone.
    //
    // With `moves_version`, it fills only the groups that are moving to this node: see NodeMembers.
    using LocalHandler = std::function<void(const Message&, ReplySink&)>;
    explicit FollowerRepair(Coordinator& coordinator, NodeId node = no_node, LocalHandler local_handler = {},
                            std::vector<NodeId> lost = {}, std::uint64_t moves_version = 0)
        : Base(coordinator), node_(node), local_handler_(std::move(local_handler)), lost_(std::move(lost)),
          moves_version_(moves_version) {
        this->run_in_background();
    }

    // Call before start(). `only_node` leaves the other followers alone.
    void limit(bool only_node) noexcept { only_catches_up_node_ = only_node; }

    std::uint64_t moves_version() const noexcept { return moves_version_; }
    RepairTotals totals() const noexcept override { return {this->bytes(), this->cells_sent(), repaired_followers_}; }

    void expire() override {
        if (!this->done()) this->fail(Errc::unavailable, "catch up", "a node is not responding");
    }

private:
    void begin() override {
        at_ = this->coordinator().placement().begin_group();
        next_group();
    }

    void next_group() {
        const auto& placement = this->coordinator().placement();
        if (this->is_outdated())
            return this->fail(Errc::unavailable, "catch up", "the ring's membership has changed: try again");
        while (at_ < placement.end_group() && !is_wanted(at_) && !must_recover_vote(at_)) ++at_;
        if (at_ == placement.end_group()) return this->finish(std::move(result_));
        this->set_group(at_++, local_handler_ ? node_ : no_node, lost_);
        must_recover_vote(this->group()) || remaining_replicas() == 0 ? recover_vote() : look_for_leader();
    }
    bool is_replica(GroupId group) const {
        const auto& placement = this->coordinator().placement();
        return node_ == no_node || placement.is_replica(placement.first_shard(group), node_);
    }
    bool is_wanted(GroupId group) const {
        const auto& placement = this->coordinator().placement();
        return is_replica(group) && (moves_version_ == 0 || placement.may_lack(placement.first_shard(group), node_));
    }
    // A node that is being filled must get everything that a majority of the others has. The cached leader may have
    // been deposed, so in that case the voters are polled.
    void look_for_leader() {
        ++round_;
        this->drop_target();
        local_handler_ ? this->poll_voters() : this->find_leader();
    }
    // Returns whether this replica may have data that the node needs.
    bool may_have_data(NodeId replica) const { return (!local_handler_ || replica != node_) && !among(lost_, replica); }
    std::size_t remaining_replicas() const {
        return static_cast<std::size_t>(std::count_if(this->replicas().begin(), this->replicas().end(),
                                                      [this](NodeId replica) { return may_have_data(replica); }));
    }
    bool must_recover_vote(GroupId group) const { return local_handler_ && R::all_nodes_vote && !is_replica(group); }

    // ---- recovery of a vote that the node may have cast before it lost its disk
    //
    // A leader elected with that vote either led before the fence or never will. Some replica therefore knows its term
    // or a later one, and this node must not vote for anyone else in that term. If no replica is left, the group starts
    // a new write history.

    void recover_vote() {
        ++round_;
        recovered_vote_ = {0, no_node};
        waiting_ = remaining_replicas();
        if (waiting_ == 0) return restore_vote({this->term_after_loss(), no_node});
        for (const NodeId replica : this->replicas())
            if (may_have_data(replica))
                this->ask(replica, Purpose::recover_vote, round_, this->group_message(MessageKind::group_status));
    }
    void restore_vote(const Leader& leader) {
        recovered_vote_ = leader;
        this->ask(node_, Purpose::restore_vote, round_, this->group_message(MessageKind::request_vote, recovered_vote_),
                  {Position().encode(), {}});
    }
    void on_recovered_vote(NodeId replica, const GroupStatus& status) {
        if (status.current_term > recovered_vote_.term) recovered_vote_ = {status.current_term, no_node};
        if (status.current_term == recovered_vote_.term && status.is_leader) recovered_vote_.node = replica;
        if (--waiting_ != 0) return;
        recovered_vote_.term == 0 ? next_group() : restore_vote(recovered_vote_);
    }
    // Moves on to the next group. The operation ends with the first error.
    void skip_group(const char* operation, const std::string& why) {
        ++round_;
        if (result_) result_ = failure(Errc::unavailable, operation, why);
        next_group();
    }
    void fail_vote_recovery(NodeId node) {
        skip_group("rebuild node", name_of(node) + " did not report which leader the lost node voted for");
    }

    void on_leader_found(const Leader& leader) override {
        asked_ = leader;
        ++round_;
        this->ask(leader.node, Purpose::request, round_, this->group_message(MessageKind::group_status));
    }
    void on_no_leader(const std::string& why) override {
        if (!this->done()) skip_group("catch up", why);
    }

    void on_reply(const SentRequest& sent, const Message&, const GroupStatus& status) override {
        if (this->done() || sent.round != round_) return;
        if (sent.purpose == Purpose::recover_vote) return on_recovered_vote(sent.node, status);
        if (sent.purpose == Purpose::restore_vote) // an interrupted repair may already have restored the vote
            return status.current_term >= recovered_vote_.term ? next_group() : fail_vote_recovery(sent.node);
        if (sent.purpose == Purpose::confirm) return this->catch_up(sent.node, status, true);
        // A node that has just been elected may still lead an earlier term until it learns the result.
        if (!status.is_leader || status.current_term < asked_.term) return look_for_leader();
        this->set_target({status.current_term, sent.node}, status.position);
        waiting_ = 0;
        at_target_ = 1;
        for (const NodeId replica : this->replicas()) {
            if (replica == sent.node || (local_handler_ ? replica != node_ : !this->can_answer(replica))) continue;
            if (only_catches_up_node_ && replica != node_) continue;
            ++waiting_;
            this->ask(replica, Purpose::confirm, round_, this->group_message(MessageKind::group_status));
        }
        if (waiting_ == 0) next_group();
    }
    void on_refusal(const SentRequest& sent, Errc code, Bytes why) override {
        if (this->done() || sent.round != round_) return;
        if (sent.purpose >= Purpose::recover_vote) return fail_vote_recovery(sent.node);
        if (code == Errc::unavailable) { // there was a fence
            ++round_;
            this->drop_target();
            return this->poll_voters();
        }
        if (sent.purpose == Purpose::request)
            return this->gives_up_leader(sent.node, code, why, node_) ? look_for_leader()
                                                                      : on_no_leader(std::string(why));
        on_catch_up_failed(sent.node);
    }
    void on_no_reply(const SentRequest& sent) override {
        if (this->done() || sent.round != round_) return;
        if (sent.purpose >= Purpose::recover_vote) return fail_vote_recovery(sent.node);
        if (sent.purpose == Purpose::confirm) return on_catch_up_failed(sent.node);
        this->suspect_leader(asked_);
        look_for_leader();
    }

    void on_caught_up(NodeId) override {
        ++repaired_followers_;
        this->note_acknowledged(this->target());
        if (!local_handler_) this->note_replicas_at_target(++at_target_); // lets a full follower drop its undo log
        conclude();
    }

    void conclude() {
        if (--waiting_ == 0) next_group();
    }

    void on_catch_up_failed(NodeId node) override {
        if (result_ && this->has_no_room(node))
            result_ = failure(Errc::full, "catch up",
                              name_of(node) + " has no room for its data: free some space, or use a larger disk");
        if (result_)
            result_ = failure(Errc::unavailable, "catch up",
                              name_of(node) + " could not catch up with its leader" + this->last_refusal());
        conclude();
    }
    void on_deposed() override {
        if (!this->done()) look_for_leader();
    }

    bool send(Message& message, NodeId to) override {
        if (!local_handler_ || to != this->coordinator().self()) return Base::send(message, to);
        message.from = message.to = to;
        local_handler_(message, *this);
        return true;
    }

    NodeId node_;
    LocalHandler local_handler_;
    std::vector<NodeId> lost_;
    std::size_t at_target_ = 0;
    std::uint64_t moves_version_;
    bool only_catches_up_node_ = false;
    GroupId at_ = 0;
    std::uint64_t round_ = 0;
    Leader asked_{};
    std::size_t waiting_ = 0;
    Leader recovered_vote_{}; // the vote that this node may have cast before it lost its disk
    std::uint64_t repaired_followers_ = 0;
    Result<void> result_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
