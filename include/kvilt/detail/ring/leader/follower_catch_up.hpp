// Catches followers up with their leader.
// docs/decisions/0011-apply-rafts-rules-to-the-replicas.md
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/ring/leader/catch_up_chunk.hpp>
#include <kvilt/detail/ring/leader/leader_operation.hpp>
#include <kvilt/detail/ring/protocol/payload.hpp>

#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

struct FollowerProgress {
    NodeId node{};
    GroupStatus status{};
    bool is_caught_up = false;
    bool is_catching_up = false;
    bool allows_pages = false;
    bool is_postponed = false; // see catch_up_if_needed()
    std::size_t tries = 0;
    CatchUpChunk::Step step = CatchUpChunk::Step::whole;
    std::uint64_t session = 0;
    Position base{}; // the pages contain all cells newer than this
    Position to{};   // the leader's position before the first page
    bool replaces = false;
    Cursor cursor{};
};

// Asks the leader what a follower is missing and forwards it: either the recent writes in one message, or pages of all
// newer cells followed by the recent writes. Calls on_caught_up() for each follower that reaches the target.
template <class Coordinator>
class FollowerCatchUp : public LeaderOperation<Coordinator> {
public:
    using Base = LeaderOperation<Coordinator>;
    using typename Base::R;

    using Base::Base;

    std::uint64_t cells_sent() const noexcept { return cells_sent_; } // cells sent to followers

protected:
    virtual void on_caught_up(NodeId follower) = 0;
    // Called if the follower is unreachable or cannot write to its WAL.
    virtual void on_catch_up_failed(NodeId follower) = 0;
    // Called if a later term has started, or must start because the leader cannot read what a follower needs.
    virtual void on_deposed() = 0;
    // Callbacks for requests that the derived class has sent.
    virtual void on_reply(const SentRequest& sent, const Message& reply, const GroupStatus& status) = 0;
    virtual void on_refusal(const SentRequest& sent, Errc code, Bytes why) = 0;
    virtual void on_no_reply(const SentRequest& sent) = 0;

    // Treats all replicas except `leader` as followers that must reach the position `wanted`.
    void set_target(const Leader& leader, Position wanted) {
        this->end_turn();
        leader_ = leader;
        target_ = wanted;
        ++generation_;
        followers_.clear();
        for (const NodeId replica : this->replicas())
            if (replica != leader.node) followers_.push_back({.node = replica, .status = {}, .cursor = {}});
    }
    const Leader& leader() const noexcept { return leader_; }
    Position target() const noexcept { return target_; }

    // Makes a follower sync before it counts as caught up, even if its WAL does not sync every write.
    void require_sync() noexcept { syncs_ = true; }

    // Call when this many replicas, including the leader, have reached the target.
    void note_replicas_at_target(std::size_t replicas) {
        if (auto* const leases = this->coordinator().leases(); leases != nullptr && replicas >= R::majority)
            leases->confirm(this->group(), leader_.term, target_.sequence);
    }
    // Call when the operation looks for another leader. Progress that followers still make under the previous leader no
    // longer counts.
    void drop_target() noexcept {
        this->end_turn();
        ++generation_;
        for (FollowerProgress& follower : followers_) follower.is_postponed = false;
    }

    // Handles a follower's status: it has either reached the target or starts to catch up. Sends pages only if
    // `allows_pages` is set.
    void catch_up(NodeId node, const GroupStatus& status, bool allows_pages) {
        for (std::size_t at = 0; at < followers_.size(); ++at) {
            FollowerProgress& follower = followers_[at];
            if (follower.node != node || follower.is_caught_up || follower.is_catching_up) continue;
            this->observe_term(status);
            follower.status = status;
            follower.allows_pages = allows_pages;
            check_progress(at);
        }
    }

    // Like catch_up(), for a client's request. Where nodes have queues, the request ends at its quorum and would
    // abandon the catch-up halfway. So it leaves the follower to the repair scheduler, unless it turns out to need it.
    void catch_up_if_needed(NodeId node, const GroupStatus& status, bool allows_pages) {
        if (!this->has_queues() || status.has(target_) || status.current_term > leader_.term)
            return catch_up(node, status, allows_pages);
        for (FollowerProgress& follower : followers_) {
            if (follower.node != node || follower.is_caught_up || follower.is_catching_up) continue;
            follower.status = status;
            follower.is_postponed = true;
        }
    }

private:
    using Step = CatchUpChunk::Step;

    // Catches up one follower at a time, and suspects last, because a session blocks the sessions of other requests.
    void on_stalled() final {
        for (const bool is_suspect : {false, true})
            for (std::size_t at = 0; at < followers_.size() && !this->done(); ++at) {
                if (this->coordinator().suspects(followers_[at].node) != is_suspect) continue;
                if (!std::exchange(followers_[at].is_postponed, false)) continue;
                catch_up(followers_[at].node, GroupStatus(followers_[at].status), true);
                if (at < followers_.size() && followers_[at].is_catching_up) return;
            }
    }

    static constexpr std::size_t tries_max = 1'000; // operations of other nodes may interrupt this one

    static bool is_catch_up(const SentRequest& sent) noexcept {
        return sent.purpose == Purpose::read_catch_up || sent.purpose == Purpose::apply_catch_up;
    }

    void handle_reply(const SentRequest& sent, const Message& reply, const GroupStatus& status) final {
        if (this->is_election_message(sent)) return this->on_election_reply(sent, status);
        if (!is_catch_up(sent)) return on_reply(sent, reply, status);
        if (!is_current(sent)) return;
        this->observe_term(status);
        if (status.current_term > leader_.term) return on_deposed();
        sent.purpose == Purpose::read_catch_up ? on_missing_writes(follower_index(sent), reply, status)
                                               : on_chunk_reply(follower_index(sent), status);
    }
    void handle_refusal(const SentRequest& sent, Errc code, Bytes why) final {
        if (this->is_election_message(sent)) {
            this->note_refusal(sent.node, code, why);
            return this->on_election_failure(sent);
        }
        if (!is_catch_up(sent)) return on_refusal(sent, code, why);
        if (!is_current(sent)) return;
        const std::size_t at = follower_index(sent);
        if (sent.purpose != Purpose::read_catch_up || !this->gives_up_leader(sent.node, code, why, followers_[at].node))
            return fail_follower(at);
        this->end_turn();
        on_deposed();
    }
    void handle_loss(const SentRequest& sent) final {
        if (this->is_election_message(sent)) return this->on_election_failure(sent);
        if (!is_catch_up(sent)) return on_no_reply(sent);
        if (is_current(sent)) fail_follower(follower_index(sent));
    }

    // The round number distinguishes replies that concern the current leader from those that concern a previous one.
    std::uint64_t round_of(std::size_t at) const noexcept { return generation_ * R::replication_factor + at; }
    bool is_current(const SentRequest& sent) const noexcept {
        return sent.round / R::replication_factor == generation_;
    }
    static std::size_t follower_index(const SentRequest& sent) noexcept { return sent.round % R::replication_factor; }

    void fail_follower(std::size_t at) {
        this->end_turn();
        followers_[at].is_catching_up = false;
        on_catch_up_failed(followers_[at].node);
    }

    // Reports a follower that has reached the target, and starts another attempt for any other.
    void check_progress(std::size_t at) {
        this->end_turn();
        FollowerProgress& follower = followers_[at];
        follower.is_catching_up = false;
        if (follower.status.has(target_)) {
            follower.is_caught_up = true;
            return on_caught_up(follower.node);
        }
        if (follower.status.current_term > leader_.term) return on_deposed();
        if (++follower.tries > tries_max) return on_catch_up_failed(follower.node);
        follower.is_catching_up = true;
        follower.step = Step::whole;
        ask_missing(at, follower.status);
    }

    void ask_missing(std::size_t at, const GroupStatus& status, std::string page = {}) {
        // New writes must wait for the last step. They would otherwise leave the follower behind again.
        if (page.empty() && this->has_queues()) this->take_turn_in_group();
        this->ask(leader_.node, Purpose::read_catch_up, round_of(at),
                  this->group_message(MessageKind::read_catch_up, leader_), {status.encode(), std::move(page)});
    }

    void send_chunk(std::size_t at, const CatchUpChunk& chunk, Bytes cells) {
        followers_[at].step = chunk.step;
        payload::for_each_cell(cells, [this](const payload::Entry&) { ++cells_sent_; });
        Message apply = this->group_message(MessageKind::apply_catch_up, leader_);
        apply.sync = syncs_;
        this->ask(followers_[at].node, Purpose::apply_catch_up, round_of(at), apply,
                  {chunk.encode(), std::string(cells)});
    }

    void on_missing_writes(std::size_t at, const Message& reply, const GroupStatus& status) {
        FollowerProgress& follower = followers_[at];
        const auto missing_writes = MissingWrites::decode(reply.payload);
        if (!status.done || !missing_writes) return status.done ? fail_follower(at) : on_deposed();
        if (follower.step == Step::page) {
            const CatchUpChunk page{.step = Step::page,
                                    .replaces = follower.replaces,
                                    .session = follower.session,
                                    .first = follower.cursor,
                                    .next = missing_writes->next};
            follower.cursor = missing_writes->next;
            return send_chunk(at, page, missing_writes->cells);
        }
        const bool at_end = follower.step == Step::end;
        if (missing_writes->whole)
            return send_chunk(at,
                              {.step = at_end ? Step::end : Step::whole,
                               .session = follower.session,
                               .from = follower.status.position,
                               .to = missing_writes->to,
                               .history = missing_writes->history},
                              missing_writes->cells);
        if (!follower.allows_pages) return fail_follower(at);
        begin_session(at, *missing_writes, at_end);
    }

    // `continues` is set if the leader accepted more writes during the last session than RecentWrites holds, so that
    // another session must scan for them.
    void begin_session(std::size_t at, const MissingWrites& missing_writes, bool continues) {
        // A follower accepts pages from one operation at a time, so concurrent threads would interrupt each other. Each
        // thread waits for its turn instead, and may then find that the follower has already caught up.
        if (!this->take_session_turn(this->coordinator().catch_up_mutex())) return fail_follower(at);
        FollowerProgress& follower = followers_[at];
        const std::uint64_t before = std::exchange(follower.session, next_session());
        follower.replaces = missing_writes.replaces && !continues;
        follower.base = continues ? follower.to : missing_writes.replaces ? Position{} : follower.status.position;
        follower.to = missing_writes.to;
        follower.cursor = {};
        send_chunk(at,
                   {.step = Step::begin,
                    .replaces = follower.replaces,
                    .incomplete = follower.status.incomplete,
                    .session = follower.session,
                    .after = continues ? before : 0,
                    .from = follower.status.position,
                    .to = missing_writes.to,
                    .history = missing_writes.history},
                   {});
    }

    void on_chunk_reply(std::size_t at, const GroupStatus& status) {
        FollowerProgress& follower = followers_[at];
        const Step given = follower.step;
        follower.status = status;
        if (given == Step::whole || given == Step::end || !status.done) return check_progress(at);
        if (follower.cursor.shard < this->coordinator().placement().shards_of(this->group()).size()) {
            follower.step = Step::page;
            std::string page;
            follower.cursor.append_to(page);
            return ask_missing(at, {.position = follower.base}, std::move(page));
        }
        follower.step = Step::end;
        ask_missing(at, {.position = follower.to});
    }

    // Returns a session number that is unique across all coordinators and restarts.
    std::uint64_t next_session() {
        const WriteStamp stamp = this->coordinator().stamp();
        const std::uint64_t origin = mix(stamp.node.number, stamp.incarnation);
        return mix(mix(origin, stamp.time), mix(this->number(), ++sessions_)) | 1;
    }

    Leader leader_{};
    Position target_{};
    std::uint64_t generation_ = 0; // incremented whenever the target changes
    std::vector<FollowerProgress> followers_{};
    std::uint64_t sessions_ = 0;
    std::uint64_t cells_sent_ = 0;
    bool syncs_ = false;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
