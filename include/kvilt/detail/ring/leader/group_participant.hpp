// One node's role in a replica group: voter, leader or follower.
// docs/decisions/0011-apply-rafts-rules-to-the-replicas.md
#pragma once

#include <kvilt/detail/core/schema_check.hpp>
#include <kvilt/detail/ring/leader/catch_up_session.hpp>
#include <kvilt/detail/ring/leader/catch_up_source.hpp>
#include <kvilt/detail/ring/leader/commit_validator.hpp>
#include <kvilt/detail/ring/leader/group_state.hpp>
#include <kvilt/detail/ring/leader/leader_order.hpp>
#include <kvilt/detail/ring/leader/replica_pin.hpp>
#include <kvilt/detail/ring/leader/undone_writes.hpp>
#include <kvilt/detail/ring/protocol/payload.hpp>
#include <kvilt/env/message.hpp>

#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Settings shared by all groups of a node.
struct GroupSettings {
    std::size_t log_bytes_min = 0, page_bytes = 1;
    std::size_t groups = 1; // that the node replicates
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
// 6. An erase leaves no cell. An absent key therefore counts as written by the latest erase, which is noted before it
//    becomes visible.
// 7. A node never undoes a write that it knows to be committed, even if its leader lacks that write.
// 8. Its last writes before a restart may have been committed without its knowledge, so it saves them before it undoes
//    them.
//
// Thread-safe under threads::Many; calls are serialized by one mutex, and none of them sends messages.
template <class P>
class GroupParticipant {
public:
    using C = typename P::Conflict;
    using Pin = ReplicaPin<engine::EngineOf<P>>;

    // `shards` are the group's shards. `is_replica` is false if all nodes vote and this node does not replicate the
    // group. `settings` must outlive the participant.
    GroupParticipant(NodeId self, bool is_replica, std::span<const ShardId> shards, GroupId group,
                     ReplicaStore<P>& replica_store, NodeMetadata& metadata, const GroupSettings& settings,
                     typename GroupState<P>::Commits commits = {})
        : self_(self), group_(group), is_replica_(is_replica), shards_(shards), replica_store_(replica_store),
          storage_(metadata.engine()), settings_(settings), incarnation_(metadata.incarnation()),
          state_(replica_store, metadata, group, commits),
          log_(replica_store, state_, group, own_, settings.log_bytes_min, settings.groups) {
        lose_keys();
    }

    Result<void> open() {
        if (is_replica_) log_.open();
        return state_.open();
    }

    // Call if this node was running when this group split off from `parent`. If it led that group, it leads this one in
    // the same term, and its next writes get positions after all that it has already assigned.
    void continue_from(const GroupParticipant& parent) {
        const std::scoped_lock lock(mutex_, parent.mutex_);
        known_leader_ = parent.known_leader_;
        failures_at_election_ = parent.failures_at_election_;
        if (state_.reload_after_failure()) (void)log_.inherit(parent.log_); // or else the log starts here
        last_erase_.store(parent.last_erase_.load());
        last_sequence_.store(parent.last_sequence());
        leading_term_.store(parent.leading_term(), std::memory_order_release);
    }

    // Call when some keys of this group have split off into another group.
    void lose_keys() {
        const std::lock_guard lock(mutex_);
        session_.reset();
        waiting_pins_.clear();
        own_ = {};
        for (const ShardId shard : is_replica_ ? shards_ : shards_.first(0)) {
            const Range keys = replica_store_.stored_range(shard);
            own_.add(keys.from, *keys.to);
        }
    }

    // Call when the node has left the group. An error only wastes space.
    void retire() {
        const std::lock_guard lock(mutex_);
        if (state_.reload_after_failure() && state_.position() != Position()) (void)log_.clear();
    }

    Result<GroupStatus> status() {
        KVILT_TRY_ASSIGN(lock, lock_for_client());
        KVILT_TRY(state_.reload_after_failure());
        return make_status(true);
    }

    // See GroupState. Takes no lock.
    Position stored_position() const { return state_.stored_position(); }

    // Like the position, but disregards terms without writes.
    Result<Position> last_write() const {
        KVILT_TRY_ASSIGN(lock, lock_for_client());
        return state_.history().position_of(state_.history().last_write(state_.position()));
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

    // While this node leads, the sequence number that must be committed before a key is reported as absent, or 0 for
    // the start of the term. Call it after the lookup. Lock-free.
    std::uint64_t last_erase() const noexcept {
        const std::uint64_t sequence = last_erase_.load();
        return sequence <= term_start_.load(std::memory_order_relaxed) ? 0 : sequence;
    }

    // Call if the key has just been found absent. Reads it again, and sets `cell` to a tombstone at the position of the
    // latest erase if it still is. Every later value of the key has a later position.
    Result<void> read_absent(ShardId shard, Bytes key, CellBuffer& cell) {
        KVILT_TRY_ASSIGN(lock, lock_for_client());
        KVILT_TRY(state_.reload_after_failure());
        KVILT_TRY_ASSIGN(exists, replica_store_.read_cold(shard, key, [&](const Cell& found) { cell.assign(found); }));
        const Position at = state_.history().position_of(std::min(last_erase_.load(), state_.position().sequence));
        if (std::string stamp; !exists && at != Position()) cell.assign(C::make(at, RecordKind::tombstone, {}, stamp));
        return {};
    }

    // Returns whether the write at `at` is part of this node's history, or false if that would wait in a NoWait scope.
    bool has_write(Position at) const {
        if (at.term == leading_term()) return true;
        const auto lock = lock_for_client();
        return lock && state_.history().contains(at, state_.position());
    }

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
        if (state_.incomplete()) {
            EngineBatch records;
            state_.add_resume_point(records, {});
            KVILT_TRY(state_.advance_to(records, state_.position(), true));
        }
        if (state_.fallback()) KVILT_TRY(roll_back());
        TermHistory history = state_.history();
        std::uint64_t floor = state_.position().sequence;
        history.begin(term, floor + 1);
        if (state_.incomplete()) {
            KVILT_TRY(adopt_unordered_writes(term, ++floor)); // one more write stands for the keys that it has erased
        }
        last_erase_.store(floor);
        const engine::ReserveScope reserve;
        EngineBatch records;
        KVILT_TRY(log_.drop_after(records, floor));
        KVILT_TRY(state_.advance_to(records, {term, floor + 1}, false, history));
        KVILT_TRY(state_.make_durable());
        too_far_ = 0;
        last_sequence_.store(state_.position().sequence, std::memory_order_relaxed);
        term_start_.store(state_.position().sequence, std::memory_order_relaxed);
        failures_at_election_ = replica_store_.engine().failures();
        leading_term_.store(term, std::memory_order_release);
        return make_status(true);
    }

    // Assigns the next position to a write and stores it. `made` points into the request and into `scratch`; `before`
    // is set to the position of the preceding write. The status is not `done` if this node is not the leader.
    //
    // An error guarantees that nothing was written. If the write may have reached the WAL, the status is `done`, but
    // its position is still `before`: this node has stepped down, and the followers can store the write without it.
    Result<GroupStatus> update(const Message& request, std::string& scratch, Cell& made, Position& before) {
        KVILT_TRY_ASSIGN(lock, lock_for_client());
        KVILT_TRY_ASSIGN(leads, may_order(request));
        if (!leads) return make_status(false);
        Result<void> legal;
        Result<bool> present = false;
        if constexpr (C::compares) // otherwise, the write can even replace a value that has become unreadable
            present = replica_store_.read(request.shard, request.key, [&](const Cell& cell) {
                legal = replica_store_.check_unexpired(C::deadline(cell));
                if (legal) legal = C::check(&cell, request.context);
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
    Result<GroupStatus> commit(const Message& request, Verdict& verdict, Position& before) {
        KVILT_TRY_ASSIGN(lock, lock_for_client());
        KVILT_TRY_ASSIGN(leads, may_order(request));
        if (!leads) return make_status(false);
        const CommitValidator<P> validator(replica_store_, state_, log_);
        KVILT_TRY_ASSIGN(judged, validator.check(request.shard, request.context));
        verdict = judged;
        before = state_.position();
        if (verdict != Verdict::committed) return make_status(true);
        const auto write = [&] { return write_commit(next_position(), request.shard, request.payload); };
        if (auto written = as_leader(write); !written && leading_term() != 0)
            return std::unexpected(std::move(written).error());
        return make_status(true);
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
        KVILT_TRY(log_.truncate_if_due());
        KVILT_TRY(request.is_commit ? write_commit(at, request.shard, request.payload)
                                    : write(at, request.shard, request.key, *request.cell));
        return make_status(true);
    }

    Result<void> record_commits() {
        KVILT_TRY_ASSIGN(lock, lock_for_client());
        KVILT_TRY(state_.reload_after_failure());
        return state_.record_commits();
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
        if (at < state_.position() || waiting_pins_.size() >= waiting_pins_max) return;
        if (uses_ttls()) pin->hold_time(replica_store_.engine());
        waiting_pins_.push_back({at, pin});
    }

    // Returns whether the replica may hold part of a commit. Requires exclusive access.
    bool is_torn() const noexcept { return state_.incomplete() && !state_.fallback(); }

    // Returns whether this node has rejected a write, and has not caught up since.
    bool is_behind() const {
        const std::lock_guard lock(mutex_);
        return state_.incomplete() || state_.position() < offered_;
    }

    // Returns whether the node has acted on invariant 8 since the last call. Lock-free.
    bool take_has_saved() noexcept { return has_saved_.exchange(false); }

    // The size of the writes that this follower has rejected for lack of space. It needs them before any later write.
    std::size_t owed_bytes() const noexcept { return owed_bytes_.load(std::memory_order_relaxed); }
    void note_outcome(const Message& request, const Result<GroupStatus>& status) noexcept {
        if (status ? status->done : status.error() == Errc::full)
            owed_bytes_.store(status ? 0 : request.bytes(), std::memory_order_relaxed);
    }

    // ---- catch-up: leader side

    // Answers a follower's request with a CatchUpChunk, or else its status. The result is not `done` if this node is
    // not the leader of `term`. Writers wait only for the log, and for the cells that they have written during the
    // call.
    Result<GroupStatus> read_chunk(std::uint64_t term, const GroupStatus& follower,
                                   std::optional<CatchUpRequest> request, std::string& chunk) {
        std::unique_lock lock(mutex_);
        KVILT_TRY(state_.reload_after_failure());
        if (leading_term() != term) return make_status(false);
        const bool is_asked = request.has_value();
        if (!is_asked) request = {.log_from = log_entry_after(follower.position.sequence)};
        if (!is_asked && (follower.incomplete || !state_.history().contains(follower.position, state_.position()) ||
                          follower.position.sequence < too_far_ || !log_.has_all_from(request->log_from)))
            return offer(follower, chunk);
        if (std::exchange(request->wants_sync, false)) KVILT_TRY(state_.make_durable());
        const std::size_t log_bytes = settings_.page_bytes / Session::log_share;
        const std::size_t bytes = settings_.page_bytes * (is_asked ? 1 : Session::buffered_pages);
        CatchUpSource<P> source(replica_store_, own_, std::move(*request));
        KVILT_TRY(source.read_log(log_, state_.position(), log_bytes));
        if (is_asked) log_.hold(true);
        if (is_asked || source.is_at_end_of_log()) {
            lock.unlock();
            KVILT_TRY(source.read_cells(bytes));
            lock.lock();
            KVILT_TRY(state_.reload_after_failure());
            if (leading_term() != term) return make_status(false);
        }
        if (source.is_finished()) {
            KVILT_TRY(source.read_log(log_, state_.position(), log_bytes));
            KVILT_TRY(source.read_cells(bytes));
        }
        if (!is_asked && !source.is_finished())
            return too_far_ = follower.position.sequence + 1, offer(follower, chunk);
        if (is_asked) log_.hold(!source.is_finished());
        chunk = source.encode(follower.position, state_);
        return make_status(true);
    }

    // ---- catch-up: follower side

    // Applies the chunk unless it is outdated, and sets `request` to what the node needs next, if anything.
    // On a full disk, may_be_torn(first missing sequence number) says whether the node may give up its undo log.
    Result<GroupStatus> take(const Leader& leader, const CatchUpChunk& chunk, std::string& request,
                             detail::FunctionRef<bool(std::uint64_t)> may_be_torn) {
        const std::lock_guard lock(mutex_);
        const Taking taking(*this);
        KVILT_TRY_ASSIGN(accepted, accept_leader(leader));
        if (!accepted || leading_term() != 0) return make_status(false);
        const bool is_current =
            chunk.token == 0 ? chunk.from == state_.position() : session_ && session_->request().token == chunk.token;
        if (is_current && chunk.step == CatchUpChunk::Step::offer)
            KVILT_TRY(accept_offer(leader, chunk));
        else if (is_current && (chunk.token != 0 || !state_.incomplete()))
            KVILT_TRY(apply_chunk(chunk, may_be_torn));
        if (session_) request = session_->request().encode();
        return make_status(is_current);
    }

    // Call after a catch-up has ended. The next one would otherwise have to remove its undo records.
    Result<void> clear_undo_log() {
        const std::lock_guard lock(mutex_);
        KVILT_TRY(state_.reload_after_failure());
        return state_.incomplete() ? Result<void>() : UndoLog(replica_store_, own_).clear();
    }

private:
    using Session = CatchUpSession<P>;

    struct Taking {
        explicit Taking(GroupParticipant& of) noexcept : group(of) { group.is_taking_.store(true); }
        ~Taking() { group.is_taking_.store(false); }
        GroupParticipant& group;
    };
    struct WaitingPin {
        Position at;
        std::weak_ptr<Pin> pin;
    };

    // For calls that may run on a client's thread. The owner of the lock may be waiting for the disk. A snapshot asks a
    // follower while it holds the leader's lock, so it must not spin during work that is known to take long.
    Result<std::unique_lock<typename P::Threads::Mutex>> lock_for_client() const {
        const bool is_in_vain = detail::NoWait::is_active() &&
                                (is_taking_.load(std::memory_order_relaxed) || replica_store_.engine().is_reclaiming());
        if (!(is_in_vain ? mutex_.try_lock() : detail::lock_unless_stuck(mutex_))) return detail::would_wait();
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
    bool uses_ttls() const noexcept { return replica_store_.engine().ttl_clock().started(); }
    void step_down() noexcept { leading_term_.store(0, std::memory_order_release); }

    Result<void> grant_vote(const Leader& leader) {
        if (detail::NoWait::is_active()) return detail::would_wait();
        step_down();
        session_.reset();
        owed_bytes_.store(0, std::memory_order_relaxed);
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
        KVILT_TRY(log_.truncate_if_due());
        for (const auto& required : request.schema_checks) {
            const auto schema_check = required.lock(); // once its handle is gone, an upgrade may have begun
            if (schema_check == nullptr || !schema_check->holds()) return detail::SchemaCheck::stale();
        }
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

    // The records of one write, and the part of its key list that is not among them yet.
    struct Write {
        Position at;
        EngineBatch records{};
        SmallBuffer<256> keys{};
        std::size_t key_bytes = 0, value_bytes = 0;
        bool has_puts = false, erases = false;
    };

    Result<void> write(Position at, ShardId shard, Bytes key, const Cell& cell) {
        Write one{at};
        one.records.reserve(2 * key.size() + cell.value.size() + 256);
        add_cell(one, replica_store_.stored(shard, key), cell);
        return append(one);
    }

    Result<void> write_commit(Position at, ShardId shard, Bytes writes) {
        Write commit{at};
        commit.records.reserve(2 * writes.size() + 256);
        Result<void> added;
        const bool is_valid = for_each_write(writes, [&](const LogRecord& one) {
            const StoredKey key = replica_store_.stored(shard, one.key());
            if (one.kind() != RecordKind::range_tombstone)
                add_cell(commit, key, C::make(at, one.kind(), one.value(), stamp_, DeadlineStamp::read(one.cell())));
            else if (added)
                added = add_range_erase(commit, key, replica_store_.stored_end(shard, one.value()));
        });
        if (!is_valid) return failure(Errc::corruption, "commit", "the writes are malformed");
        return added ? append(commit) : added;
    }

    // A value with a TTL counts as an erase, because it may expire before it is committed.
    void add_cell(Write& write, Bytes key, const Cell& cell) {
        const bool is_put = C::values(cell) != 0;
        is_put ? write.records.add(key, cell) : write.records.remove(key);
        write.has_puts |= is_put;
        write.value_bytes += cell.value.size();
        write.erases |= !is_put || C::deadline(cell) != no_deadline;
        log_key(write, key, {});
    }

    [[KVILT_NOINLINE]] Result<void> add_range_erase(Write& write, Bytes from, Bytes to) {
        if (from >= to) return {};
        write.erases = true;
        log_key(write, from, to);
        // A waiting pin may see expired cells, which add_erase() leaves.
        if (!write.has_puts && (waiting_pins_.empty() || !uses_ttls()))
            return replica_store_.add_erase(write.records, kvilt::range(from, to));
        write.records.remove_range(from, to);
        return {};
    }

    void log_key(Write& write, Bytes key, Bytes end) {
        if (write.keys.size() >= log_.entry_bytes_max) {
            log_.add(write.records, write.at.sequence, write.keys, true);
            write.key_bytes += write.keys.size();
            write.keys.clear();
        }
        append_to_key_list(write.keys, key, end);
    }

    // Atomically stores the cells of the write, its entries in the key log and its position.
    Result<void> append(Write& write) {
        const Position at = write.at;
        KVILT_ASSERT(at == state_.position().next());                             // invariant 2
        KVILT_ASSERT(!state_.incomplete() && at.term == state_.voted_for().term); // invariant 3
        session_.reset();
        log_.add(write.records, at.sequence, write.keys, false);
        if (write.erases || last_erase_.load() >= at.sequence)
            last_erase_.store(at.sequence - !write.erases); // invariant 6
        KVILT_TRY(state_.advance_to(write.records, at));
        log_.count(write.key_bytes + write.keys.size(), write.value_bytes);
        last_sequence_.store(at.sequence, std::memory_order_relaxed);
        if (!waiting_pins_.empty()) set_waiting_pins();
        return {};
    }

    // A catch-up without any cells. Otherwise, every election would leave the third replica behind.
    [[KVILT_COLD]] Result<void> skip_term_starts(Position to, Bytes terms) {
        TermHistory history;
        if (state_.incomplete() || !history.decode(terms) || !history.contains(state_.position(), to)) return {};
        if (state_.position().sequence < history.last_write(to)) return {};
        session_.reset();
        EngineBatch records;
        KVILT_TRY(state_.advance_to(records, to, false, history));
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

    // Returns to the state before the unfinished catch-up. That includes all writes up to the node's position.
    Result<void> roll_back() {
        const typename GroupState<P>::Fallback fallback = *state_.fallback();
        const UndoLog undo(replica_store_, own_);
        if (fallback.position != Position{})
            KVILT_TRY(undo.roll_back());
        else
            for (const auto& [from, to] : own_) KVILT_TRY(replica_store_.erase_keys({from, to}));
        EngineBatch records;
        KVILT_TRY(state_.advance_to(records, fallback.position, false, fallback.history));
        return undo.clear();
    }

    // Renumbers the cells beyond the position of a torn node as writes of its own term. The node has only some of those
    // writes but must keep them, because each may have overwritten an acknowledged write of the same key. This can
    // break up a commit, so it is the last resort: the node has been repaired from its peers, and has since lost all
    // that were as recent. No majority has any of the writes in order.
    Result<void> adopt_unordered_writes(std::uint64_t term, std::uint64_t& last) {
        KVILT_TRY(log_.clear()); // it does not name all cells that get new stamps
        std::string stamp;
        for (const auto& [from, to] : own_)
            KVILT_TRY(replica_store_.rewrite({from, to}, [&](EngineBatch& records, Bytes key, const Cell& cell) {
                if (C::values(cell) == 0)
                    records.remove(key);
                else if (C::position(cell) > state_.position())
                    records.add(key, C::make({term, ++last}, RecordKind::put, cell.value, stamp, C::deadline(cell)));
            }));
        return {};
    }

    // ---- catch-up

    Result<GroupStatus> offer(const GroupStatus& follower, std::string& chunk) const {
        chunk = CatchUpChunk{.from = follower.position, .to = state_.position(), .history = state_.history().encode()}
                    .encode();
        return make_status(true);
    }

    // A node must not roll back writes of the leader's own term, which it may have acknowledged since the offer was
    // made.
    Result<void> accept_offer(const Leader& leader, const CatchUpChunk& offer) {
        if (session_ && !session_->should_restart()) return {};
        TermHistory theirs;
        if (!theirs.decode(offer.history))
            return failure(Errc::corruption, "catch up", "the term history is malformed");
        const auto common = state_.history().common(state_.position(), theirs, offer.to);
        if (common != state_.position() && state_.position().term >= leader.term) return {};
        if (theirs.has_replaced(state_.committed())) // invariant 7
            return failure(Errc::conflict, "catch up",
                           "it has committed writes that the other nodes have lost: stop() and start() it to see how "
                           "to choose a history");
        KVILT_TRY(save_writes_after(common)); // invariant 8
        auto session = make_session(common, false);
        KVILT_TRY(session->resume(theirs, offer.to));
        return keep_session(std::move(session));
    }

    Result<void> save_writes_after(std::optional<Position> common) {
        const Position last = state_.position();
        const std::uint64_t shared = state_.history().shared_until(last, common);
        if (!state_.may_have_unrecorded_commits() || state_.history().last_write(last) <= shared) return {};
        if (detail::NoWait::is_active()) return detail::would_wait();
        KVILT_TRY(save_undone_writes(storage_, {group_, shared, last, !common}, own_, *storage_.disk()));
        has_saved_.store(true);
        return {};
    }

    // The session is out of its place meanwhile, so that any error or exception ends it.
    Result<void> apply_chunk(const CatchUpChunk& chunk, detail::FunctionRef<bool(std::uint64_t)> may_be_torn) {
        std::unique_ptr<Session> session = std::move(session_);
        if (chunk.token == 0) session = make_session(state_.position(), false);
        if (chunk.token == 0) KVILT_TRY(log_.truncate_if_due());
        last_erase_.store(unknown);
        if (uses_ttls()) waiting_pins_.clear(); // the chunk lacks cells that have expired since their time
        const Result<bool> is_finished = session->apply(chunk);
        if (is_finished.value_or(false)) return set_waiting_pins(), Result<void>();
        if (!is_finished.ok()) {
            if (!state_.reload_after_failure() || is_finished.error() != Errc::full)
                return std::unexpected(is_finished.error());
            const bool has_no_writes = !state_.incomplete() && state_.position() == Position();
            if (session->frees_space() || !(has_no_writes || may_be_torn(state_.position().sequence + 1))) {
                // Each attempt logs the same keys again, and an incomplete node cannot truncate its log.
                if (state_.incomplete() && log_.exceeds_minimum()) (void)log_.clear();
                return std::unexpected(is_finished.error());
            }
            session = make_session(session->common(), true);
        }
        KVILT_TRY(keep_session(std::move(session)));
        const bool is_stuck = session_->has_skipped_values() && chunk.step == CatchUpChunk::Step::last &&
                              session_->request().wanted.empty();
        return is_stuck ? std::unexpected(session_->no_room()) : Result<void>();
    }

    // The engine's sequence numbers repeat only in another incarnation.
    std::unique_ptr<Session> make_session(std::optional<Position> common, bool frees_space) {
        const std::uint64_t seed = mix(mix(mix(incarnation_), replica_store_.engine().last_sequence()), ++sessions_);
        return std::make_unique<Session>(typename Session::Group{replica_store_, state_, log_, own_,
                                                                 settings_.page_bytes, known_leader_.node,
                                                                 settings_.groups},
                                         common, seed, frees_space);
    }

    Result<void> keep_session(std::unique_ptr<Session> session) {
        KVILT_TRY(session->prepare_request());
        session_ = std::move(session);
        return {};
    }

    static constexpr std::uint64_t unknown = ~std::uint64_t{0};
    static constexpr std::size_t waiting_pins_max = 256; // a follower that lags this far is of little use to a snapshot

    NodeId self_;
    GroupId group_;
    bool is_replica_;
    std::span<const ShardId> shards_;
    ReplicaStore<P>& replica_store_;
    NodeEngine& storage_;
    const GroupSettings& settings_;
    std::uint32_t incarnation_;
    RangeSet own_{}; // the stored keys of the shards
    GroupState<P> state_;
    KeyLog<P> log_;
    std::vector<WaitingPin> waiting_pins_{};
    std::string stamp_{}; // scratch space for write_commit()
    Position synced_{};
    Position offered_{}; // the latest write that this node has been asked to append
    std::uint32_t failures_at_election_ = 0;
    Leader known_leader_{};              // the leader named by the latest message
    std::unique_ptr<Session> session_{}; // the catch-up in progress, if any
    std::uint64_t sessions_ = 0;
    std::uint64_t too_far_ = 0; // a follower before this sequence number needs more than one chunk
    typename P::Threads::template Atomic<std::uint64_t> last_erase_{unknown}; // an upper bound
    typename P::Threads::template Atomic<std::size_t> owed_bytes_{0};
    typename P::Threads::template Atomic<bool> has_saved_{false};
    typename P::Threads::template Atomic<bool> is_taking_{false}; // take() holds the lock
    typename P::Threads::template Atomic<std::uint64_t> leading_term_{0};
    typename P::Threads::template Atomic<std::uint64_t> last_sequence_{0}, term_start_{0};
    [[KVILT_NO_UNIQUE_ADDRESS]] mutable typename P::Threads::Mutex mutex_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
