// Writes one key, or a multi-key commit, in a ring with leaders.
#pragma once

#include <kvilt/detail/ring/leader/commit.hpp>
#include <kvilt/detail/ring/leader/follower_catch_up.hpp>
#include <kvilt/detail/ring/leader/leader_order.hpp>
#include <kvilt/detail/ring/protocol/cell_buffer.hpp>
#include <kvilt/detail/ring/quorum/write_operation.hpp>

#include <optional>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::ring {

// The leader creates the cell, which fixes its position in the write order, and the coordinator replicates it to the
// followers. If the leader rejects the write, nothing was written. If its reply is lost, or too few replicas
// acknowledge the write, the outcome is unknown. A commit whose condition fails also succeeds, with a verdict that
// says so.
template <class Coordinator>
class LeaderWrite final : public FollowerCatchUp<Coordinator> {
public:
    using Base = FollowerCatchUp<Coordinator>;
    using C = typename Coordinator::Conflict;
    using R = typename Coordinator::Replication;

    LeaderWrite(Coordinator& coordinator, const WriteRequest& request)
        : LeaderWrite(coordinator, request, coordinator.placement().shard_of(request.key)) {}
    // For callers that know the shard of the key.
    LeaderWrite(Coordinator& coordinator, const WriteRequest& request, ShardId shard)
        : Base(coordinator), request_(request), shard_(shard) {}

    void expire() override {
        if (this->done()) return;
        if (!sent_)
            return this->fail(Errc::unavailable, "write",
                              "the key's leader is not responding; nothing was written: try again");
        this->fail(Errc::outcome_unknown, "write",
                   std::to_string(written_.replicas) + " of " + std::to_string(needed_) +
                       " required nodes responded; the write may have taken effect or may still do so: repeat it only "
                       "if it is idempotent");
    }

    // A second per megabyte is enough for many small records, even in an unoptimized build.
    std::uint64_t extra_time_us() const noexcept override {
        return request_.commit == nullptr ? 0 : request_.commit->records.size();
    }

    const WriteSummary& written() const noexcept { return written_; }
    // Returns the written cell. Valid once the operation is done.
    const std::optional<Cell>& cell() const noexcept { return cell_.cell(); }

private:
    void begin() override {
        auto plan = R::write_plan(request_.level, this->coordinator().replication());
        if (!plan) return this->finish(std::unexpected(std::move(plan).error()));
        needed_ = plan->needed;
        if (request_.sync) this->require_sync();
        this->set_group(this->coordinator().placement().group_of(shard_));
        if (const std::size_t alive = this->alive_replicas(); alive < needed_)
            return this->fail(Errc::unavailable, "write",
                              std::to_string(alive) + " of " + std::to_string(R::replication_factor) +
                                  " replicas of the key are reachable, but " + std::to_string(needed_) +
                                  " are required; nothing was written");
        this->find_leader();
    }

    void on_leader_found(const Leader& leader) override {
        if (sent_) return;
        asked_ = leader;
        Message update = this->group_message(MessageKind::update, leader);
        update.shard = shard_;
        update.key = request_.key;
        update.write_kind = request_.kind;
        update.context = request_.context;
        update.payload = request_.value;
        update.deadline = request_.deadline;
        update.sync = request_.sync;
        update.uses_reserve = request_.uses_reserve;
        update.schema_checks = request_.schema_checks;
        if (const Commit* const commit = request_.commit) {
            update.is_commit = true;
            update.context = commit->condition;
            update.payload = commit->records;
        }
        // A majority makes a write durable whether or not it includes the leader, so the leader can sync concurrently
        // with its followers (Ongaro's dissertation, section 10.2.1).
        update.sync_deferred = this->coordinator().is_concurrent() && needed_ > R::replication_factor / 2;
        if (this->has_queues()) this->take_turn_in_group();
        sent_ = true; // even if the reply is lost
        this->ask(leader.node, Purpose::request, 0, update);
    }
    void on_no_leader(const std::string& why) override {
        if (sent_) return expire();
        if (!this->done()) this->fail(this->no_leader_code(), "write", why + "; nothing was written");
    }

    void on_reply(const SentRequest& sent, const Message& reply, const GroupStatus& status) override {
        if (sent.purpose == Purpose::record_commit) return;
        if (sent.purpose == Purpose::append_write) return this->catch_up_if_needed(sent.node, status, !this->done());
        if (sent.purpose == Purpose::confirm) {
            if (status.has(this->target())) on_caught_up(sent.node);
            return;
        }
        if (!status.done) {
            sent_ = false;
            return this->find_leader();
        }
        coding::Reader reader(reply.payload);
        const Position before = Position::decode(reader);
        Commit* const commit = request_.commit;
        if (commit != nullptr) {
            commit->verdict = static_cast<Verdict>(reader.fixed<std::uint8_t>());
            commit->judged_at = before;
        }
        if (!reader.ok() || (commit == nullptr && !(reply.cell && C::well_formed(*reply.cell))))
            return this->fail(Errc::corruption, "write", "the leader's response to an update contains no value");
        if (commit != nullptr && commit->verdict != Verdict::committed) return this->finish();
        if (commit == nullptr) cell_.assign(*reply.cell);
        const Position at = commit != nullptr ? before.next() : C::position(*reply.cell);
        this->coordinator().leader_cache().confirm_leader(this->group(), {at.term, sent.node});
        this->end_turn_after_sending();
        this->set_target({at.term, sent.node}, at);
        (append_context_ = before.encode()) += reader.rest();
        send_to_followers();
        if (reply.sync_deferred)
            ask_leader_to_sync();
        else
            written_.replicas = 1;
        conclude();
    }

    void send_to_followers() {
        for (const NodeId replica : this->replicas()) {
            if (replica == this->leader().node || !this->coordinator().alive(replica)) continue;
            Message append = this->group_message(MessageKind::append_write, this->leader());
            append.shard = shard_;
            append.key = request_.key;
            append.sync = request_.sync;
            append.uses_reserve = request_.uses_reserve;
            append.cell = cell_.cell();
            append.context = append_context_;
            append.is_commit = request_.commit != nullptr;
            if (append.is_commit) append.payload = request_.commit->records;
            this->ask(replica, Purpose::append_write, 0, append);
        }
    }

    // Once a majority has the write and the client has its result, nothing depends on another follower's file.
    bool send(Message& message, NodeId to) override {
        if (message.kind == MessageKind::append_write)
            message.sync_deferred = this->done() && written_.replicas >= R::majority;
        return Base::send(message, to);
    }

    void ask_leader_to_sync() {
        Message sync = this->group_message(MessageKind::group_status);
        sync.sync = request_.sync;
        this->ask(this->leader().node, Purpose::confirm, 0, sync);
    }

    // If the leader itself rejects the write, nothing was written. Errc::unavailable reveals a fence, and
    // Errc::closed means that the leader has just gone down.
    void on_refusal(const SentRequest& sent, Errc code, Bytes why) override {
        if (sent.purpose != Purpose::request) return;
        if (code != Errc::unavailable && code != Errc::closed && !this->gives_up_leader(sent.node, code, why))
            return this->fail(code, "write", std::string(why));
        sent_ = false;
        this->poll_voters();
    }
    void on_no_reply(const SentRequest& sent) override {
        if (sent.purpose == Purpose::request) this->suspect_leader(asked_);
    }

    void on_caught_up(NodeId) override {
        ++written_.replicas;
        conclude();
    }
    void on_catch_up_failed(NodeId) override {}
    // The next leader may or may not have the write, so its outcome remains unknown.
    void on_deposed() override {}

    void conclude() {
        if (written_.replicas == R::majority) this->note_replicas_at_target(written_.replicas);
        if (written_.replicas < needed_) return;
        this->note_acknowledged(this->target());
        if (written_.replicas == R::majority && needed_ == R::majority) record_commit();
        this->finish();
    }

    // Replicas otherwise record a commit with the next write. While one is out, a single old copy could make the others
    // forget this write, so they record it before the client returns. That is an unsynced write, which a busy one
    // skips.
    void record_commit() {
        const auto is_alive = [this](NodeId node) { return this->coordinator().liveness(node) == Liveness::alive; };
        if (R::all_nodes_vote || !this->coordinator().leases() || std::ranges::all_of(this->replicas(), is_alive))
            return;
        Message record = this->group_message(MessageKind::append_write, this->leader());
        record.dry_run = record.only_if_ready = true;
        for (const NodeId replica : this->replicas())
            if (is_alive(replica)) this->ask(replica, Purpose::record_commit, 0, record);
    }

    WriteRequest request_;
    ShardId shard_;
    std::size_t needed_ = 1;
    Leader asked_{};
    bool sent_ = false;
    CellBuffer cell_{};
    std::string append_context_{};
    WriteSummary written_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
