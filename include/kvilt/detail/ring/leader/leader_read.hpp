// Reads in a ring with leaders: point lookups and scan pages.
#pragma once

#include <kvilt/detail/ring/leader/follower_catch_up.hpp>
#include <kvilt/detail/ring/leader/leader_order.hpp>
#include <kvilt/detail/ring/protocol/cell_buffer.hpp>
#include <kvilt/detail/ring/protocol/payload.hpp>
#include <kvilt/detail/ring/quorum/page_operation.hpp>
#include <kvilt/detail/ring/quorum/read_operation.hpp>

#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Asks the leader for the data and, in parallel, asks the followers to confirm that they still accept its term. As many
// replicas as the plan requires must confirm the term and must have all writes up to the one returned; the operation
// first catches up any that lag. As a result, every later leader has the value that was read, and the read reflects
// every write acknowledged before it started.
template <class Coordinator>
class LeaderRead : public FollowerCatchUp<Coordinator> {
public:
    using Base = FollowerCatchUp<Coordinator>;
    using C = typename Coordinator::Conflict;
    using R = typename Coordinator::Replication;

    LeaderRead(Coordinator& coordinator, ShardId shard, ConsistencyLevel level, const char* name)
        : Base(coordinator), shard_(shard), level_(level), name_(name) {}

    void expire() override {
        if (this->done()) return;
        this->fail(Errc::unavailable, name_,
                   std::to_string(summary_.replies) + " of " + std::to_string(needed_) + " required nodes responded");
    }

    const ReadSummary& summary() const noexcept { return summary_; }

protected:
    ShardId shard() const noexcept { return shard_; }

    // Fills in the request, except for the leader and its term.
    virtual void describe(Message& request) const = 0;
    // Stores the leader's reply, and returns the position that the other replicas must have reached.
    virtual Position keep(const Message& reply, const GroupStatus& status) = 0;

private:
    void begin() override {
        auto plan = R::read_plan(level_, this->coordinator().replication());
        if (!plan) return this->finish(std::unexpected(std::move(plan).error()));
        needed_ = plan->needed;
        this->set_group(this->coordinator().placement().group_of(shard_));
        if (const std::size_t alive = this->alive_replicas(); alive < needed_)
            return this->fail(Errc::unavailable, name_,
                              std::to_string(alive) + " of " + std::to_string(R::replication_factor) +
                                  " replicas of the key are reachable, but " + std::to_string(needed_) +
                                  " are required");
        level_ == ConsistencyLevel::one ? ask_any() : this->find_leader();
    }

    // ---- ConsistencyLevel::one: any replica, possibly stale

    void ask_any() {
        NodeId chosen = no_node;
        for (const NodeId replica : this->replicas()) {
            if (!this->coordinator().alive(replica) || among(asked_, replica)) continue;
            const bool is_better =
                replica == this->coordinator().self() || (chosen != no_node && this->coordinator().suspects(chosen));
            if (chosen == no_node || (is_better && !this->coordinator().suspects(replica))) chosen = replica;
        }
        if (chosen == no_node) return expire();
        asked_.push_back(chosen);
        send_read(chosen, no_node);
    }

    void send_read(NodeId node, NodeId leader) {
        Message request{.leader = leader, .shard = shard_};
        describe(request);
        this->ask(node, Purpose::request, round_, request);
    }

    // ---- all other levels: the leader, and the replicas that accept its term

    void on_leader_found(const Leader& leader) override {
        ++round_;
        asked_leader_ = leader;
        answered_ = false;
        this->drop_target();
        early_confirmations_.clear();
        summary_ = {};
        send_read(leader.node, leader.node);
        if (needed_ != 1) ask_followers(leader);
    }
    void ask_followers(const Leader& leader) {
        for (const NodeId replica : this->replicas())
            if (replica != leader.node && this->coordinator().alive(replica))
                this->ask(replica, Purpose::confirm, round_, this->group_message(MessageKind::group_status, leader));
    }
    void on_no_leader(const std::string& why) override {
        if (!this->done()) this->fail(this->no_leader_code(), name_, why);
    }

    void on_reply(const SentRequest& sent, const Message& reply, const GroupStatus& status) override {
        if (this->done() || sent.round != round_) return;
        if (sent.purpose == Purpose::confirm) {
            if (answered_) return this->catch_up_if_needed(sent.node, status, true);
            early_confirmations_.emplace_back(sent.node, status);
            return;
        }
        if (!status.done) return level_ == ConsistencyLevel::one ? ask_any() : find_leader_again();
        answered_ = true;
        const Position wanted = keep(reply, status);
        summary_.replies = 1;
        if (needed_ == 1) return this->finish();
        const Leader leader{status.current_term, sent.node};
        this->coordinator().leader_cache().confirm_leader(this->group(), leader);
        this->set_target(leader, {leader.term, wanted.term == leader.term ? wanted.sequence : 0});
        const std::uint64_t round = round_;
        for (const auto& [node, confirmation] : std::exchange(early_confirmations_, {})) {
            if (this->done() || round != round_) return;
            this->catch_up_if_needed(node, confirmation, true);
        }
    }

    void on_refusal(const SentRequest& sent, Errc code, Bytes why) override {
        if (this->done() || sent.round != round_ || sent.purpose != Purpose::request) return;
        if (level_ == ConsistencyLevel::one && code != Errc::clock_ahead) return ask_any();
        if (code != Errc::unavailable && !this->gives_up_leader(sent.node, code, why))
            return this->fail(code, name_, std::string(why));
        ++round_; // there was a fence, or the leader must be replaced
        this->poll_voters();
    }
    void on_no_reply(const SentRequest& sent) override {
        if (this->done() || sent.round != round_ || sent.purpose != Purpose::request) return;
        if (level_ == ConsistencyLevel::one) return ask_any();
        this->suspect_leader(asked_leader_);
        find_leader_again();
    }

    void on_caught_up(NodeId) override {
        if (this->done()) return;
        this->note_replicas_at_target(++summary_.replies);
        if (summary_.replies >= needed_) this->finish();
    }
    // If the leader went down after it had answered, no follower can catch up with it any more.
    void on_catch_up_failed(NodeId) override {
        if (this->done() || this->coordinator().alive(this->leader().node)) return;
        this->drop_target();
        find_leader_again();
    }
    void on_deposed() override {
        if (!this->done()) find_leader_again();
    }

    void find_leader_again() {
        ++round_;
        this->find_leader();
    }

    ShardId shard_;
    ConsistencyLevel level_;
    const char* name_;
    std::size_t needed_ = 1;
    std::uint64_t round_ = 0;
    Leader asked_leader_{};
    bool answered_ = false;
    std::vector<std::pair<NodeId, GroupStatus>> early_confirmations_{}; // those that preceded the leader's reply
    std::vector<NodeId> asked_{};
    ReadSummary summary_{};
};

// Reads the cell of one key.
template <class Coordinator>
class LeaderKeyRead final : public LeaderRead<Coordinator> {
public:
    using Base = LeaderRead<Coordinator>;
    using C = typename Coordinator::Conflict;

    // `key` must stay valid until the operation is done.
    LeaderKeyRead(Coordinator& coordinator, Bytes key, ConsistencyLevel level)
        : LeaderKeyRead(coordinator, key, level, coordinator.placement().shard_of(key)) {}
    // For callers that know the shard of the key.
    LeaderKeyRead(Coordinator& coordinator, Bytes key, ConsistencyLevel level, ShardId shard)
        : Base(coordinator, shard, level, "read"), key_(key) {}

    // Returns the cell, or nullopt if the key has none. Valid once the operation is done.
    const std::optional<Cell>& cell() const noexcept { return cell_.cell(); }

private:
    void describe(Message& request) const override {
        request.kind = MessageKind::read;
        request.key = key_;
    }
    Position keep(const Message& reply, const GroupStatus&) override {
        cell_.clear();
        if (!reply.cell) return {};
        cell_.assign(*reply.cell);
        return C::position(*reply.cell);
    }

    Bytes key_;
    CellBuffer cell_{};
};

// Reads nothing but the leader's position, and so confirms it (Raft's ReadIndex).
template <class Coordinator>
class LeaderBarrier final : public LeaderRead<Coordinator> {
public:
    LeaderBarrier(Coordinator& coordinator, ShardId shard)
        : LeaderRead<Coordinator>(coordinator, shard, ConsistencyLevel::standard, "read") {}

    // Valid once the operation has succeeded.
    const Leader& confirmed() const noexcept { return confirmed_; }

private:
    void describe(Message& request) const override { request.kind = MessageKind::group_status; }
    Position keep(const Message& reply, const GroupStatus& status) override {
        confirmed_ = {status.position.term, reply.from};
        return status.position;
    }

    Leader confirmed_{};
};

// Reads one page of a scan over a shard.
template <class Coordinator>
class LeaderPage final : public LeaderRead<Coordinator> {
public:
    using Base = LeaderRead<Coordinator>;
    using Page = KeyPage;

    LeaderPage(Coordinator& coordinator, PageRequest request)
        : Base(coordinator, request.shard, request.level, "scan"), request_(std::move(request)) {}

    // Call after success: see PageOperation::page().
    template <class ValueOf>
    Result<Page> page(ValueOf value_of) const {
        Page page;
        Bytes last;
        Result<void> valued;
        const bool read = payload::for_each_cell(cells_, [&](const payload::Entry& entry) {
            last = entry.key;
            if (!valued) return;
            auto value = value_of(entry.cell);
            if (!value.ok())
                valued = std::unexpected(std::move(value).error());
            else if (*value)
                page.pairs.emplace_back(entry.key, std::move(**value));
        });
        if (!read) return failure(Errc::corruption, "scan", "a response is malformed");
        KVILT_TRY(valued);
        if (more_) page.next = request_.reverse ? std::string(last) : std::string(last) + '\0';
        return page;
    }

private:
    void describe(Message& request) const override {
        request.kind = MessageKind::read_page;
        request.page_bytes = request_.bytes;
        request.reverse = request_.reverse;
        request.key = request_.from;
    }
    Position keep(const Message& reply, const GroupStatus& status) override {
        cells_ = reply.payload;
        more_ = reply.has_more;
        return status.position;
    }

    PageRequest request_;
    std::string cells_{};
    bool more_ = false;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
