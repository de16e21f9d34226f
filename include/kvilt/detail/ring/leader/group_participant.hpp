// One node's role in a replica group: voter, leader or follower.
// docs/decisions/0011-apply-rafts-rules-to-the-replicas.md
#pragma once

#include <kvilt/detail/core/schema_check.hpp>
#include <kvilt/detail/ring/leader/catch_up_chunk.hpp>
#include <kvilt/detail/ring/leader/commit_validator.hpp>
#include <kvilt/detail/ring/leader/group_state.hpp>
#include <kvilt/detail/ring/leader/leader_order.hpp>
#include <kvilt/detail/ring/leader/recent_writes.hpp>
#include <kvilt/detail/ring/leader/replica_pin.hpp>
#include <kvilt/detail/ring/leader/undo_log.hpp>
#include <kvilt/detail/ring/protocol/payload.hpp>
#include <kvilt/env/message.hpp>

#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Progress of a paged catch-up on the follower: see CatchUpChunk.
struct CatchUpSession {
    std::uint64_t number;
    Cursor next;
};

// Invariants:
// 1. A node leads only in the term of its latest vote, which it has cast for itself.
// 2. The writes of a term are numbered without gaps, and no number is used twice. A node therefore gives up leadership
//    when it restarts or its WAL fails, because it may have lost writes that it had already numbered.
// 3. A node appends only writes of its current term, and only while it has all earlier ones.
// 4. A commit is one write: its cells share a position, and a node stores them atomically. The cells of a complete node
//    are therefore the result of all writes up to its position, and of no others.
// 5. An incomplete node serves no reads, and rolls its catch-up back before it leads. If it is torn, it cannot: see
//    adopt_unordered_writes().
//
// Thread-safe under threads::Many; calls are serialized by one mutex, and none of them sends messages.
template <class P>
class GroupParticipant {
public:
    using C = typename P::Conflict;
    using Pin = ReplicaPin<engine::EngineOf<P>>;

    // `shards` are the group's shards. `is_replica` is false if all nodes vote and this node does not replicate the
    // group.
    GroupParticipant(NodeId self, bool is_replica, std::span<const ShardId> shards, GroupId group,
                     ReplicaStore<P>& replica_store, NodeMetadata& metadata, const RecentWrites& recent)
        : self_(self), is_replica_(is_replica), shards_(shards), replica_store_(replica_store),
          state_(replica_store, metadata, group), undo_(replica_store, shards), recent_(recent) {}

    Result<void> open() { return state_.open(); }

    // Call if this node was running when this group split off from `parent`. If it led that group, it leads this one in
    // the same term, and its next writes get positions after all that it has already assigned. shard_of(key) returns a
    // ShardId.
    template <class ShardOf>
    void continue_from(const GroupParticipant& parent, ShardOf shard_of) {
        const std::scoped_lock lock(mutex_, parent.mutex_);
        known_leader_ = parent.known_leader_;
        failures_at_election_ = parent.failures_at_election_;
        recent_ = parent.recent_.part(shards_, shard_of);
        recent_end_ = parent.recent_end_;
        last_sequence_.store(parent.last_sequence());
        leading_term_.store(parent.leading_term(), std::memory_order_release);
    }
    // Call when some keys of this group have split off into another group.
    template <class ShardOf>
    void lose_keys(ShardOf shard_of) {
        const std::lock_guard lock(mutex_);
        recent_ = recent_.part(shards_, shard_of);
        session_.reset();
        waiting_pins_.clear();
    }

    Result<GroupStatus> status() {
        KVILT_TRY_ASSIGN(lock, lock_for_client());
        KVILT_TRY(state_.reload_after_failure());
        return make_status(true);
    }

    // ---- the durable position, if the WAL syncs every write

    // Call when all writes up to `position` are durable.
    void note_synced(Position position) {
        if (const auto lock = lock_for_client()) synced_ = std::max(synced_, position);
    }
    // May return false although the position is durable.
    bool is_synced(Position position) const {
        const auto lock = lock_for_client();
        return lock && position <= synced_;
    }
    // Like status(), but reports the last position that is known to be durable. Returns nullopt if no write of the
    // current term is durable yet.
    Result<std::optional<GroupStatus>> synced_status() {
        KVILT_TRY_ASSIGN(lock, lock_for_client());
        KVILT_TRY(state_.reload_after_failure());
        GroupStatus status = make_status(true);
        if (synced_.term != status.position.term) return std::nullopt;
        status.position = std::min(status.position, synced_);
        return status;
    }

    // Returns the term in which this node leads, or 0. Lock-free: data read between two calls that return the same
    // nonzero term belongs to that term.
    std::uint64_t leading_term() const noexcept { return leading_term_.load(std::memory_order_acquire); }

    // The sequence number of the latest write, while this node leads. Lock-free.
    std::uint64_t last_sequence() const noexcept { return last_sequence_.load(std::memory_order_relaxed); }

    // Grants at most one vote per term, and only to a candidate whose position is at least this node's (Raft's election
    // restriction). An elected leader therefore has every write that a majority has.
    Result<GroupStatus> vote(const Leader& asked, Position at) {
        const std::lock_guard lock(mutex_);
        KVILT_TRY(state_.reload_after_failure());
        const Leader voted_for = state_.voted_for();
        const bool candidate = asked.node == self_;
        if (is_replica_ && (candidate ? state_.position() < at : at < state_.position())) return make_status(false);
        if (asked.term < voted_for.term || (asked.term == voted_for.term && asked != voted_for))
            return make_status(false);
        if (asked != voted_for || !state_.is_vote_durable()) KVILT_TRY(grant_vote(asked));
        return make_status(true);
    }

    // Called once a majority has voted for this node. The term starts with a position of its own, which is made durable
    // before any write of the term, so a node never starts the same term twice.
    Result<GroupStatus> become_leader(std::uint64_t term) {
        const std::lock_guard lock(mutex_);
        KVILT_TRY(state_.reload_after_failure());
        if (leading_term() == term) return make_status(true);
        if (!is_replica_ || state_.voted_for() != Leader{term, self_} || state_.position().term >= term)
            return make_status(false);
        session_.reset();
        if (state_.fallback()) KVILT_TRY(roll_back());
        TermHistory history = state_.history();
        std::uint64_t floor = state_.position().sequence;
        history.begin(term, floor + 1);
        const bool was_incomplete = state_.incomplete();
        resume_recent_writes();
        if (was_incomplete) KVILT_TRY(adopt_unordered_writes(term, floor));
        EngineBatch records;
        KVILT_TRY(state_.advance_to(records, {term, floor + 1}, false, history));
        KVILT_TRY(state_.make_durable());
        if (was_incomplete) recent_.begin(floor);
        recent_end_ = state_.position();
        last_sequence_.store(state_.position().sequence, std::memory_order_relaxed);
        term_start_.store(state_.position().sequence, std::memory_order_relaxed);
        failures_at_election_ = replica_store_.engine().failures();
        leading_term_.store(term, std::memory_order_release);
        return make_status(true);
    }

    // Assigns the next position to a write and stores it. `made` points into the request and into `scratch`; `before`
    // is set to the position of the preceding write. The status is not `done` if this node is not the leader. A value
    // that has expired at `now` counts as absent when the request's context is checked.
    //
    // An error guarantees that nothing was written. If the write may have reached the WAL, the status is `done`, but
    // its position is still `before`: this node has stepped down, and the followers can store the write without it.
    Result<GroupStatus> update(const Message& request, [[maybe_unused]] Deadline now, std::string& scratch, Cell& made,
                               Position& before) {
        KVILT_TRY_ASSIGN(lock, lock_for_client());
        KVILT_TRY_ASSIGN(leads, may_order(request));
        if (!leads) return make_status(false);
        Result<void> legal;
        Result<bool> present = false;
        if constexpr (C::compares) // otherwise, the write can even replace a value that has become unreadable
            present = replica_store_.read(request.shard, request.key, [&](const Cell& cell) {
                legal = C::check(C::deadline(cell) <= now ? nullptr : &cell, request.context);
            });
        KVILT_TRY(present);
        if (!*present) legal = C::check(nullptr, request.context);
        KVILT_TRY(legal);
        before = state_.position();
        made = C::make(next_position(), request.write_kind, request.payload, scratch, request.deadline);
        if (auto written = write_as_leader(request.shard, request.key, made); !written && leading_term() != 0)
            return std::unexpected(std::move(written).error());
        return make_status(true);
    }

    // Like update(), for a commit. If its condition holds, it has the position after `before`.
    Result<GroupStatus> commit(const Message& request, const ExpiryCheckOf<P>& has_expired, Verdict& verdict,
                               Position& before) {
        KVILT_TRY_ASSIGN(lock, lock_for_client());
        KVILT_TRY_ASSIGN(leads, may_order(request));
        if (!leads) return make_status(false);
        resume_recent_writes();
        const CommitValidator<P> validator(replica_store_, state_, recent_, has_expired);
        KVILT_TRY_ASSIGN(judged, validator.check(request.shard, request.context));
        verdict = judged;
        before = state_.position();
        if (verdict != Verdict::committed) return make_status(true);
        const auto write = [&] { return write_commit(next_position(), request.shard, request.payload); };
        if (auto written = as_leader(write); !written && leading_term() != 0)
            return std::unexpected(std::move(written).error());
        return make_status(true);
    }

    // If the value of `key` has expired, erases it with the group's next write. Sets `current` to the key's
    // cell, which a concurrent write may have replaced. Does nothing if this node does not lead.
    Result<void> expire(ShardId shard, Bytes key, const ExpiryCheckOf<P>& has_expired, CellBuffer& current) {
        if (detail::NoWait::is_active()) return detail::would_wait(); // a read must not block on a write
        const std::lock_guard lock(mutex_);
        KVILT_TRY(state_.reload_after_failure());
        if (leading_term() == 0) return {};
        KVILT_TRY_ASSIGN(present,
                         replica_store_.read_cold(shard, key, [&](const Cell& cell) { current.assign(cell); }));
        if (!present || !has_expired(*current.cell())) return {};
        std::string scratch;
        current.assign(C::make(next_position(), RecordKind::tombstone, {}, scratch));
        return write_as_leader(shard, key, *current.cell());
    }

    // Appends the leader's term history if the write after `before` is the first of its term: see replicate().
    void append_history(Position before, std::string& to) const {
        if (before.sequence != term_start_.load(std::memory_order_relaxed)) return;
        if (const auto lock = lock_for_client(); lock && leading_term() == before.term) to += state_.history().encode();
    }

    // Appends the write at position `at`, provided that this node is at `before`, or that `terms` show that it lacks
    // only the starts of terms. The status is `done` if this node then has all writes up to `at`.
    Result<GroupStatus> replicate(const Leader& leader, Position before, Position at, const Message& request,
                                  Bytes terms = {}) {
        KVILT_TRY_ASSIGN(lock, lock_for_client());
        KVILT_TRY_ASSIGN(accepted, accept_leader(leader));
        if (!accepted) return make_status(false);
        if (make_status(true).has(at)) return make_status(true);
        offered_ = std::max(offered_, at);
        if (!terms.empty()) KVILT_TRY(skip_term_starts(before, terms));
        if (state_.incomplete() || state_.position() != before) return make_status(false);
        KVILT_TRY(request.is_commit ? write_commit(at, request.shard, request.payload)
                                    : write(at, request.shard, request.key, *request.cell));
        return make_status(true);
    }

    // ---- snapshots. Call these in a NoWait scope, in which they give up rather than wait for the disk.

    // If this node leads, sets the pin and calls pin_followers() with its position, before any later write is ordered.
    bool pin_as_leader(Pin& pin, detail::FunctionRef<void(Position)> pin_followers) {
        const auto lock = lock_for_client();
        if (!lock || leading_term() == 0 || !state_.reload_after_failure()) return false;
        pin.set(replica_store_.engine());
        pin_followers(state_.position());
        return true;
    }

    // Sets the pin once this node is at exactly the position `at`, which may be never.
    void pin_at(Position at, const std::shared_ptr<Pin>& pin) {
        const auto lock = lock_for_client();
        if (!lock || !state_.reload_after_failure() || state_.incomplete()) return;
        if (state_.position() == at) return pin->set(replica_store_.engine());
        std::erase_if(waiting_pins_, [](const WaitingPin& one) { return one.pin.expired(); });
        if (state_.position() < at && waiting_pins_.size() < waiting_pins_max) waiting_pins_.push_back({at, pin});
    }

    // Returns whether the replica may hold part of a commit. Requires exclusive access.
    bool is_torn() const noexcept { return state_.incomplete() && !state_.fallback(); }

    // Returns whether this node has rejected a write, and has not caught up since.
    bool is_behind() const {
        const std::lock_guard lock(mutex_);
        return state_.incomplete() || state_.position() < offered_;
    }

    // ---- catch-up: leader side

    // Returns the writes that bring `follower` to this node's position. The status is not `done` if this node is not
    // the leader of `term`.
    Result<GroupStatus> missing_writes(std::uint64_t term, const GroupStatus& follower, std::string& encoded) {
        const std::lock_guard lock(mutex_);
        KVILT_TRY(state_.reload_after_failure());
        if (leading_term() != term) return make_status(false);
        const std::string history = state_.history().encode();
        const bool known = state_.history().contains(follower.position, state_.position()) && !follower.incomplete;
        MissingWrites missing_writes{.replaces = !known, .to = state_.position(), .history = history};
        missing_writes.whole = known && recent_.contains_all_after(follower.position.sequence);
        // The request that ends a scan has only a position, whereas a follower that has writes also has a term.
        if (known && follower.current_term < follower.position.term) recent_.end_scan(follower.position.sequence);
        std::string cells;
        if (missing_writes.whole) {
            Result<bool> read = true;
            recent_.for_each_key_after(follower.position.sequence, [&](ShardId shard, Bytes key) {
                if (read.ok()) read = replica_store_.append_cell(cells, shard, key);
            });
            KVILT_TRY(read);
        }
        missing_writes.cells = cells;
        encoded = missing_writes.encode();
        return make_status(true);
    }

    // Returns a page of the cells that were written after `base`.
    Result<GroupStatus> page(std::uint64_t term, Position base, const Cursor& from, std::size_t bytes_max,
                             std::string& encoded) {
        if (leading_term() != term) return rejected_status();
        std::string cells;
        MissingWrites missing_writes{.next = {from.shard + 1, {}}};
        if (from.shard >= shards_.size()) return failure(Errc::invalid_argument, "catch up", "there is no such shard");
        const ShardId shard = shards_[from.shard];
        const auto add_if_newer = [&](Bytes key, const Cell& cell) {
            if (C::position(cell) > base) payload::append_cell(cells, shard, key, cell);
            return true;
        };
        KVILT_TRY_ASSIGN(next, replica_store_.walk_page(shard, from.key, bytes_max, cells, add_if_newer));
        if (next) missing_writes.next = {from.shard, std::move(*next)};
        missing_writes.cells = cells;
        encoded = missing_writes.encode();
        if (leading_term() != term) return rejected_status();
        return status();
    }

    // ---- catch-up: follower side

    Result<GroupStatus> take(const Leader& leader, const CatchUpChunk& chunk, Bytes cells) {
        const std::lock_guard lock(mutex_);
        KVILT_TRY_ASSIGN(accepted, accept_leader(leader));
        if (!accepted || leading_term() != 0) return make_status(false);
        switch (chunk.step) {
        case CatchUpChunk::Step::whole:
            if (state_.incomplete() || state_.position() != chunk.from) return make_status(false);
            return finish_catch_up(chunk, cells);
        case CatchUpChunk::Step::begin:
            return begin_session(leader, chunk);
        case CatchUpChunk::Step::page:
            if (!session_ || session_->number != chunk.session || session_->next != chunk.first)
                return make_status(false);
            return apply_page(chunk, cells);
        case CatchUpChunk::Step::end:
            if (!session_ || session_->number != chunk.session || !at_end(session_->next)) return make_status(false);
            return finish_catch_up(chunk, cells);
        }
        return make_status(false);
    }

    // Call after a catch-up has ended. The next one would otherwise have to remove its undo records.
    Result<void> clear_undo_log() {
        const std::lock_guard lock(mutex_);
        KVILT_TRY(state_.reload_after_failure());
        return state_.incomplete() ? Result<void>() : undo_.clear();
    }

private:
    struct WaitingPin {
        Position at;
        std::weak_ptr<Pin> pin;
    };

    // For calls that may run on a client's thread. The owner of the lock may be waiting for the disk.
    Result<std::unique_lock<typename P::Threads::Mutex>> lock_for_client() const {
        if (!detail::lock_unless_stuck(mutex_)) return detail::would_wait();
        return std::unique_lock(mutex_, std::adopt_lock);
    }

    GroupStatus make_status(bool done) const {
        const Leader voted_for = state_.voted_for();
        const bool leader_known = known_leader_.term == voted_for.term;
        return {.done = done,
                .current_term = voted_for.term,
                .leader = (leader_known ? known_leader_ : voted_for).node.number,
                .position = state_.position(),
                .is_leader = leading_term() != 0,
                .incomplete = state_.incomplete(),
                .is_torn = is_torn()};
    }
    Result<GroupStatus> rejected_status() {
        KVILT_TRY_ASSIGN(now, status());
        now.done = false;
        return now;
    }

    void step_down() noexcept { leading_term_.store(0, std::memory_order_release); }

    Result<void> grant_vote(const Leader& leader) {
        if (detail::NoWait::is_active()) return detail::would_wait();
        step_down();
        session_.reset();
        return state_.set_voted_for(leader);
    }

    // Returns false if the leader's term is stale.
    Result<bool> accept_leader(const Leader& leader) {
        KVILT_TRY(state_.reload_after_failure());
        if (leader.term < state_.voted_for().term) return false;
        if (leader.term > state_.voted_for().term) KVILT_TRY(grant_vote(leader));
        known_leader_ = leader;
        return true;
    }

    Position next_position() const noexcept { return {leading_term(), state_.position().sequence + 1}; }

    // Returns whether this node leads. Fails if a schema check of the request is broken; the check is atomic with the
    // write.
    Result<bool> may_order(const Message& request) {
        KVILT_TRY(state_.reload_after_failure());
        // A leader that has recovered from a failure has probably been replaced without being able to record that.
        if (replica_store_.engine().failures() != failures_at_election_ && replica_store_.engine().healthy())
            step_down();
        if (leading_term() == 0) return false;
        for (const detail::SchemaCheck* const schema_check : request.schema_checks) KVILT_TRY(schema_check->check());
        return true;
    }

    // Runs write(), which stores the write at next_position(). Steps down if it is uncertain whether the WAL has the
    // write (invariant 2). A leader that has merely refused it can still serve reads.
    template <class Write>
    Result<void> as_leader(Write write) {
        KVILT_ASSERT(state_.voted_for() == (Leader{leading_term(), self_})); // invariant 1
        const std::uint32_t failures = replica_store_.engine().failures();
        Result<void> written = write();
        if (!written && replica_store_.engine().failures() != failures) step_down();
        return written;
    }

    Result<void> write_as_leader(ShardId shard, Bytes key, const Cell& cell) {
        return as_leader([&] { return write(C::position(cell), shard, key, cell); });
    }

    Result<void> write(Position at, ShardId shard, Bytes key, const Cell& cell) {
        EngineBatch records;
        records.add(replica_store_.stored(shard, key), cell);
        return append(at, records, [&] { note_written(at, shard, key, cell.stamp.size() + cell.value.size()); });
    }

    Result<void> write_commit(Position at, ShardId shard, Bytes writes) {
        EngineBatch records;
        records.reserve(2 * writes.size() + 128);
        std::string stamp;
        const bool is_valid = for_each_write(writes, [&](const LogRecord& one) {
            records.add(replica_store_.stored(shard, one.key()),
                        C::make(at, one.kind(), one.value(), stamp, DeadlineStamp::read(one.cell())));
        });
        if (!is_valid) return failure(Errc::corruption, "commit", "the writes are malformed");
        return append(at, records, [&] {
            for_each_write(writes, [&](const LogRecord& one) {
                note_written(at, shard, one.key(), C::stamp_bytes + one.value().size());
            });
        });
    }

    // Atomically stores the cells of the write at `at`, and then calls note_keys(). If that throws, recent_end_ stays
    // behind, so the recent writes are forgotten rather than incomplete.
    template <class NoteKeys>
    Result<void> append(Position at, EngineBatch& records, NoteKeys note_keys) {
        KVILT_ASSERT(at == (Position{state_.position().term, state_.position().sequence + 1})); // invariant 2
        KVILT_ASSERT(!state_.incomplete() && at.term == state_.voted_for().term);               // invariant 3
        resume_recent_writes();
        KVILT_TRY(state_.advance_to(records, at));
        note_keys();
        recent_end_ = at;
        last_sequence_.store(at.sequence, std::memory_order_relaxed);
        if (!waiting_pins_.empty()) set_waiting_pins();
        return {};
    }

    void note_written(Position at, ShardId shard, Bytes key, std::size_t cell_bytes) {
        replica_store_.tree().mark_dirty(shard, key);
        recent_.add(at.sequence, shard, key, cell_bytes);
    }

    // A catch-up without any cells. Otherwise, every election would leave the third replica behind.
    [[KVILT_COLD]] Result<void> skip_term_starts(Position to, Bytes terms) {
        TermHistory history;
        if (state_.incomplete() || !history.decode(terms) || !history.contains(state_.position(), to)) return {};
        if (state_.position().sequence < history.last_write(to)) return {};
        resume_recent_writes();
        EngineBatch records;
        KVILT_TRY(state_.advance_to(records, to, false, history));
        recent_end_ = to;
        set_waiting_pins();
        return {};
    }

    // Call when a complete node has a new position.
    void set_waiting_pins() {
        std::erase_if(waiting_pins_, [this](const WaitingPin& one) {
            if (one.at != state_.position()) return one.at < state_.position();
            if (const auto pin = one.pin.lock()) pin->set(replica_store_.engine());
            return true;
        });
    }

    // Call before extending recent_. It starts afresh if the position has changed without it, as after a restart.
    void resume_recent_writes() {
        if (recent_end_ == state_.position()) return;
        recent_.begin(state_.history().last_write(state_.position()));
        recent_end_ = state_.position();
    }

    bool at_end(const Cursor& cursor) const noexcept { return cursor.shard >= shards_.size(); }

    // Returns to the state before the unfinished catch-up. That includes all writes up to the node's position.
    Result<void> roll_back() {
        const typename GroupState<P>::Fallback fallback = *state_.fallback();
        if (fallback.position != Position{})
            KVILT_TRY(undo_.roll_back());
        else
            for (const ShardId shard : shards_) KVILT_TRY(replica_store_.erase_shard(shard));
        EngineBatch records;
        KVILT_TRY(state_.advance_to(records, fallback.position, false, fallback.history));
        return undo_.clear();
    }

    // Renumbers the cells beyond the position of a torn node as writes of its own term. The node has only some of those
    // writes but must keep them, because each may have overwritten an acknowledged write of the same key. This can
    // break up a commit, so it is the last resort: the node has been repaired from its peers, and has since lost all
    // that were as recent. No majority has any of the writes in order.
    Result<void> adopt_unordered_writes(std::uint64_t term, std::uint64_t& last) {
        const Position position = state_.position();
        for (const ShardId shard : shards_) {
            std::string from;
            for (bool more = true; more;) {
                EngineBatch records;
                std::string scratch;
                std::vector<std::string> keys;
                more = false;
                KVILT_TRY(replica_store_.walk(shard, from, false, [&](Bytes key, const Cell& cell) {
                    if (keys.size() == adopted_writes_max) {
                        from = key;
                        more = true;
                        return false;
                    }
                    if (C::position(cell) <= position) return true;
                    const RecordKind kind = C::values(cell) == 0 ? RecordKind::tombstone : RecordKind::put;
                    records.add(replica_store_.stored(shard, key),
                                C::make({term, ++last}, kind, cell.value, scratch, C::deadline(cell)));
                    keys.emplace_back(key);
                    return true;
                }));
                if (keys.empty()) continue;
                KVILT_TRY(state_.advance_to(records, position, true));
                for (const std::string& key : keys) replica_store_.tree().mark_dirty(shard, key);
            }
        }
        return {};
    }

    // ---- applying chunks

    // Rejects the session if this node's position has changed since it reported it. The node may have acknowledged
    // writes that the leader did not yet have when the session started, and must not roll them back.
    Result<GroupStatus> begin_session(const Leader& leader, const CatchUpChunk& chunk) {
        if (chunk.from != state_.position() || chunk.incomplete != state_.incomplete()) return make_status(false);
        if (chunk.after != 0 && !(session_ && session_->number == chunk.after && at_end(session_->next)))
            return make_status(false);
        TermHistory theirs;
        if (!theirs.decode(chunk.history))
            return failure(Errc::corruption, "catch up", "the term history is malformed");
        const auto common = state_.history().common(state_.position(), theirs, chunk.to);
        const Position position = common.value_or(state_.position());
        if (position != state_.position() && state_.position().term >= leader.term) return make_status(false);
        if (!state_.incomplete()) KVILT_TRY(undo_.clear());
        KVILT_TRY(state_.begin_catch_up(position));
        session_ = CatchUpSession{chunk.session, {}};
        return make_status(true);
    }

    Result<GroupStatus> apply_page(const CatchUpChunk& chunk, Bytes cells) {
        if (at_end(chunk.first)) return make_status(false);
        const ShardId shard = shards_[chunk.first.shard];
        const bool to_the_end = chunk.next.shard != chunk.first.shard;
        EngineBatch records;
        std::set<std::string, std::less<>> keys;
        KVILT_TRY(add_cells(cells, records, [&](const payload::Entry& entry) { keys.emplace(entry.key); }));
        std::vector<Bytes> surplus;
        if (chunk.replaces)
            KVILT_TRY(replica_store_.walk(shard, chunk.first.key, false, [&](Bytes key, const Cell&) {
                if (!to_the_end && key >= chunk.next.key) return false;
                if (const auto [at, is_new] = keys.emplace(key); is_new) surplus.push_back(*at);
                return true;
            }));
        for (const Bytes key : surplus) KVILT_TRY(replace_cell(records, shard, key, nullptr));
        if (!keys.empty()) KVILT_TRY(state_.advance_to(records, state_.position(), true));
        for (const std::string& key : keys) replica_store_.tree().mark_dirty(shard, key);
        session_->next = chunk.next;
        return make_status(true);
    }

    // Applies the final writes and adopts the leader's position.
    Result<GroupStatus> finish_catch_up(const CatchUpChunk& chunk, Bytes cells) {
        TermHistory history;
        if (!history.decode(chunk.history))
            return failure(Errc::corruption, "catch up", "the term history is malformed");
        EngineBatch records;
        KVILT_TRY(add_cells(cells, records, [](const payload::Entry&) {}));
        resume_recent_writes();
        KVILT_TRY(state_.advance_to(records, chunk.to, false, history));
        payload::for_each_cell(
            cells, [&](const payload::Entry& entry) { replica_store_.tree().mark_dirty(entry.shard, entry.key); });
        session_.reset();
        set_waiting_pins();
        if (chunk.step != CatchUpChunk::Step::whole) return make_status(true);
        // The cells are not in order. Dating them all at the end can only make this node send more than it must.
        payload::for_each_cell(cells, [&](const payload::Entry& entry) {
            recent_.add(chunk.to.sequence, entry.shard, entry.key, entry.cell.stamp.size() + entry.cell.value.size());
        });
        recent_end_ = chunk.to;
        return make_status(true);
    }

    // Adds the replacement of a key's cell, or its removal if `cell` is null, together with its undo record. A node
    // that had no writes needs none. One that cannot read the old cell is torn from now on, but can still catch up.
    Result<void> replace_cell(EngineBatch& records, ShardId shard, Bytes key, const Cell* cell) {
        if (state_.fallback() && state_.fallback()->position != Position{}) {
            const Result<bool> differs = undo_.save(records, shard, key, cell);
            if (!differs.value_or(true)) return {};
            if (!differs.ok() && differs.error() != Errc::corruption) return std::unexpected(differs.error());
            if (!differs.ok()) KVILT_TRY(state_.give_up_fallback());
        }
        const StoredKey stored = replica_store_.stored(shard, key);
        cell != nullptr ? records.add(stored, *cell) : records.remove(stored);
        return {};
    }

    // An incomplete follower needs no atomicity, so it writes small batches and leaves only the last in `records`.
    template <class See>
    Result<void> add_cells(Bytes cells, EngineBatch& records, See see) {
        bool valid = true;
        Result<void> written;
        std::vector<std::pair<ShardId, Bytes>> keys;
        const bool read = payload::for_each_cell(cells, [&](const payload::Entry& entry) {
            valid = valid && C::well_formed(entry.cell);
            if (valid && written) written = replace_cell(records, entry.shard, entry.key, &entry.cell);
            see(entry);
            if (!valid || !written || !state_.incomplete()) return;
            keys.emplace_back(entry.shard, entry.key);
            if (!records.is_large()) return;
            written = state_.advance_to(records, state_.position(), true);
            records = {};
            for (const auto& [shard, key] : std::exchange(keys, {})) replica_store_.tree().mark_dirty(shard, key);
        });
        if (!read || !valid) return failure(Errc::corruption, "catch up", "a page is malformed");
        return written;
    }

    static constexpr std::size_t adopted_writes_max = 64;
    static constexpr std::size_t waiting_pins_max = 256; // a follower that lags this far is of little use to a snapshot

    NodeId self_;
    bool is_replica_;
    std::span<const ShardId> shards_;
    ReplicaStore<P>& replica_store_;
    GroupState<P> state_;
    UndoLog<P> undo_;
    std::vector<WaitingPin> waiting_pins_{};
    RecentWrites recent_;   // followers keep them too, so that a failover needs no scan
    Position recent_end_{}; // the position that recent_ leads up to
    Position synced_{};
    Position offered_{}; // the latest write that this node has been asked to append
    std::uint32_t failures_at_election_ = 0;
    Leader known_leader_{};                   // the leader named by the latest message
    std::optional<CatchUpSession> session_{}; // the catch-up in progress, if any
    typename P::Threads::template Atomic<std::uint64_t> leading_term_{0};
    typename P::Threads::template Atomic<std::uint64_t> last_sequence_{0}, term_start_{0};
    [[KVILT_NO_UNIQUE_ADDRESS]] mutable typename P::Threads::Mutex mutex_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
