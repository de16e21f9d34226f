// Catches followers up with their leader.
// docs/decisions/0117-recover-followers-from-a-key-log.md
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
    bool is_postponed = false;                  // see catch_up_if_needed()
    bool is_full = false, uses_reserve = false; // see overcome_full_disks()
    std::size_t tries = 0;
    bool holds_writes = false;                       // see relay_chunk()
    bool has_reached_end = false;                    // of a session, while writes were running
    std::uint64_t written_bytes = ~std::uint64_t{0}; // as of the previous chunk
    std::uint64_t owed_bytes = 0;
};

// Relays a follower's requests to the leader, and the leader's chunks to the follower: see CatchUpSession. Calls
// on_caught_up() for each follower that reaches the target.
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
        followers_.reserve(R::replication_factor);
        for (const NodeId replica : this->replicas())
            if (replica != leader.node) followers_.push_back({.node = replica, .status = {}});
    }
    const Leader& leader() const noexcept { return leader_; }
    Position target() const noexcept { return target_; }
    const std::string& last_refusal() const noexcept { return last_refusal_; } // to be appended to an error
    bool has_no_room(NodeId node) const noexcept {
        for (const FollowerProgress& follower : followers_)
            if (follower.node == node) return follower.is_full;
        return false;
    }

    // Makes a follower sync before it counts as caught up, even if its WAL does not sync every write.
    void require_sync() noexcept { syncs_ = true; }

    // Call when this many replicas, including the leader, have reached the target.
    void note_replicas_at_target(std::size_t replicas) {
        auto* const leases = this->coordinator().leases();
        if (leases == nullptr || replicas < R::majority) return;
        leases->confirm(this->group(), leader_.term, target_.sequence);
        if (syncs_) leases->note_synced(this->group(), {leader_.term, target_.sequence});
    }
    // Call when the operation looks for another leader. Progress that followers still make under the previous leader no
    // longer counts.
    void drop_target() noexcept {
        this->end_turn();
        ++generation_;
        for (FollowerProgress& follower : followers_) follower.is_postponed = follower.is_full = false;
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

    // Call if the operation is no client's request. It then works beside those, instead of making them wait for it.
    void run_in_background() noexcept { is_background_ = true; }

private:
    using Step = CatchUpChunk::Step;

    // Catches up one follower at a time, and slow ones last, because a session blocks the sessions of other requests.
    void on_stalled() final {
        for (const bool is_slow : {false, true})
            for (std::size_t at = 0; at < followers_.size() && !this->done(); ++at) {
                if (this->may_take_long(followers_[at].node) != is_slow) continue;
                if (!std::exchange(followers_[at].is_postponed, false)) continue;
                catch_up(followers_[at].node, GroupStatus(followers_[at].status), true);
                if (at < followers_.size() && followers_[at].is_catching_up) return;
            }
        if (!this->done() && !this->waits_for_any() && !is_background_) overcome_full_disks();
    }

    // The leader's writes block the group until a majority has them. So the full followers try to store them in their
    // reserves, one at a time. If a majority still cannot, it elects a leader without those writes. Reads pass no
    // RoomCheck, so only a write may ask for more than a majority.
    [[KVILT_COLD]] void overcome_full_disks() {
        std::size_t at_target = 1;
        for (const FollowerProgress& follower : followers_) at_target += follower.is_caught_up;
        if (at_target >= R::majority && !has_rejected_write_) return;
        FollowerProgress* nearest = nullptr;
        std::size_t full = 0;
        for (FollowerProgress& follower : followers_) {
            if (!follower.is_full || follower.is_caught_up) continue;
            ++full;
            if (!follower.uses_reserve && (nearest == nullptr || nearest->status.position < follower.status.position))
                nearest = &follower;
        }
        if (nearest != nullptr) {
            nearest->uses_reserve = nearest->is_catching_up = nearest->allows_pages = true;
            Message status = this->group_message(MessageKind::group_status);
            status.sync = syncs_; // another request may have caught the follower up
            this->ask(nearest->node, Purpose::apply_catch_up,
                      round_of(static_cast<std::size_t>(nearest - followers_.data())), status);
        } else if (full >= R::majority) {
            this->note_refusal(leader_.node, Errc::full, "its followers have no room for its last writes");
            drop_target();
            this->poll_voters();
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
        sent.purpose == Purpose::read_catch_up ? relay_chunk(follower_index(sent), reply, status)
                                               : relay_request(follower_index(sent), reply, status);
    }
    void handle_refusal(const SentRequest& sent, Errc code, Bytes why) final {
        if (this->is_election_message(sent)) {
            this->note_refusal(sent.node, code, why);
            return this->on_election_failure(sent);
        }
        for (FollowerProgress& follower : followers_)
            if (follower.node == sent.node && code == Errc::full) {
                follower.is_full = true;
                if (sent.purpose != Purpose::append_write) continue;
                has_rejected_write_ = true;
                follower.status.position = {target_.term, target_.sequence - 1};
            }
        if (!is_catch_up(sent)) return on_refusal(sent, code, why);
        if (!is_current(sent)) return;
        last_refusal_ = ": " + std::string(why);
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
        ask_leader(at, {});
    }

    // Writes wait for a step that should be the last. They would otherwise leave the follower behind again.
    void ask_leader(std::size_t at, Bytes request) {
        const auto holds = [](const FollowerProgress& one) { return one.is_catching_up && one.holds_writes; };
        if (this->has_queues())
            request.empty() || std::any_of(followers_.begin(), followers_.end(), holds) ? this->take_turn_in_group()
                                                                                        : this->end_turn_in_group();
        this->ask(leader_.node, Purpose::read_catch_up, round_of(at),
                  this->group_message(MessageKind::read_catch_up, leader_),
                  {followers_[at].status.encode(), std::string(request)});
    }

    // While the follower is behind the log, writes are throttled to a third of the rate of the chunks, up to half of
    // which may be a copy. A catch-up therefore ends under any load.
    void relay_chunk(std::size_t at, const Message& reply, const GroupStatus& status) {
        FollowerProgress& follower = followers_[at];
        const auto chunk = CatchUpChunk::decode(reply.payload);
        if (!status.done || !chunk) return status.done ? fail_follower(at) : on_deposed();
        // Concurrent requests would all read the same pages. Each waits for its turn, and may then find nothing to do.
        if (chunk->step == Step::offer &&
            !(follower.allows_pages &&
              (is_background_ || this->take_session_turn(this->coordinator().catch_up_mutex()))))
            return fail_follower(at);
        if (chunk->starts_copy) follower.holds_writes = follower.has_reached_end = false;
        if (chunk->step != Step::offer && !follower.has_reached_end) {
            const std::uint64_t written = chunk->written_bytes - std::min(chunk->written_bytes, follower.written_bytes);
            const std::uint64_t owed = chunk->is_behind ? follower.owed_bytes + 3 * written : 0;
            follower.written_bytes = chunk->written_bytes;
            follower.owed_bytes = owed - std::min<std::uint64_t>(owed, reply.payload.size());
            follower.holds_writes = follower.owed_bytes != 0;
        }
        follower.has_reached_end |= chunk->step == Step::last && chunk->token != 0 && this->has_queues();
        cells_sent_ += chunk->cell_count;
        Message apply = this->group_message(MessageKind::apply_catch_up, leader_);
        apply.sync = syncs_;
        apply.uses_reserve = follower.uses_reserve;
        this->ask(follower.node, Purpose::apply_catch_up, round_of(at), apply, {{}, std::string(reply.payload)});
    }

    void relay_request(std::size_t at, const Message& reply, const GroupStatus& status) {
        FollowerProgress& follower = followers_[at];
        follower.status = status;
        if (!reply.payload.empty()) return follower.allows_pages ? ask_leader(at, reply.payload) : fail_follower(at);
        if (follower.has_reached_end && !std::exchange(follower.holds_writes, true)) return ask_leader(at, {});
        check_progress(at);
    }

    Leader leader_{};
    Position target_{};
    std::uint64_t generation_ = 0; // incremented whenever the target changes
    std::vector<FollowerProgress> followers_{};
    std::uint64_t cells_sent_ = 0;
    std::string last_refusal_{};
    bool syncs_ = false, is_background_ = false, has_rejected_write_ = false;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
