// A node's persistent state for one group: its vote, its position and the term history.
// docs/decisions/0011-apply-rafts-rules-to-the-replicas.md
#pragma once

#include <kvilt/detail/core/containers/small_buffer.hpp>
#include <kvilt/detail/ring/leader/commit_record.hpp>
#include <kvilt/detail/ring/node/group_records.hpp>
#include <kvilt/detail/ring/node/replica_store.hpp>
#include <kvilt/detail/ring/protocol/leader_cache.hpp>
#include <kvilt/detail/ring/protocol/leader_leases.hpp>

#include <optional>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Records, for group G:
// - vote/G: u64, term << 16 | node. The latest vote; the node rejects leaders of earlier terms.
// - position/G: position | u8, 1 if incomplete. Written atomically with the cells up to that position.
// - terms/G: the term history. Written atomically with the first position of a term.
// - committed/G: a CommitRecord. Written atomically with any position for which the previous one would claim too much.
// - fallback/G: position | term history. The state to which the UndoLog leads back while the node is incomplete.
// - log/G: u64. The sequence number after which the KeyLog is complete. Without it, the log starts at the position.
// - log/G-resume: the point from which an incomplete node can resume its CatchUpSession.
//
// Not thread-safe.
template <class P>
class GroupState {
public:
    // Where the node learns what is committed. Without `leases`, it records nothing of that.
    struct Commits {
        const LeaderLeases<typename P::Threads>* leases = nullptr;
        std::uint64_t boot_id = 0; // 0 unless unsynced writes last until the machine restarts
    };

    GroupState(ReplicaStore<P>& replica_store, NodeMetadata& metadata, GroupId group, Commits commits)
        : replica_store_(replica_store), metadata_(metadata), group_(group), commits_(commits),
          position_name_(position_record(group)), terms_name_(terms_record(group)) {}

    Result<void> open() { return load(); }
    // Call before using the state. After a failed write, only the engine knows whether the write took effect, so the
    // state is reloaded.
    Result<void> reload_after_failure() { return loaded_ ? Result<void>() : load(); }

    const Leader& voted_for() const noexcept { return voted_for_; }
    bool is_vote_durable() const noexcept { return is_vote_durable_; }
    const Position& position() const noexcept { return position_; }
    bool incomplete() const noexcept { return incomplete_; }
    const TermHistory& history() const noexcept { return history_; }
    Position committed() const noexcept { return commit_record_.binding(position_, history_, commits_.boot_id); }
    // Whether the node is still where an earlier run has left it, in a ring whose leaders must have all commits.
    bool may_have_unrecorded_commits() const noexcept {
        return P::on_disk && commits_.leases != nullptr && !incomplete_ && position_ == position_at_open_;
    }

    // Reads the position from the engine, so any thread may call it. Returns the zero position if the node is
    // incomplete, or on error.
    Position stored_position() const {
        const std::string record = metadata_.read_text(position_name_).value_or("");
        coding::Reader reader(record);
        const Position position = Position::decode(reader);
        return reader.fixed<std::uint8_t>() == 0 && reader.done() ? position : Position();
    }

    static constexpr std::uint64_t no_log = ~std::uint64_t{0};
    // Beyond the position, or `no_log`, only while the node is incomplete. A leader would restart every copy forever.
    std::uint64_t log_floor() const noexcept { return log_floor_; }
    // Takes effect with the next write. The log starts again when the node is complete.
    void forget_log() noexcept { next_log_floor_ = no_log; }
    Result<void> write_log_floor(EngineBatch& records, std::uint64_t floor) {
        next_log_floor_ = floor;
        return write(records, position_, incomplete_, nullptr);
    }

    Result<std::string> resume_point() const { return metadata_.read_text(resume_record(group_)); }
    void add_resume_point(EngineBatch& records, Bytes point) const {
        records.put_metadata(StoredKey::own(resume_record(group_)), point);
    }

    struct Fallback {
        Position position{};
        TermHistory history{};
    };
    // Empty unless the node is incomplete. An incomplete node without a fallback is *torn*.
    const std::optional<Fallback>& fallback() const noexcept { return fallback_; }

    // Marks the node as incomplete at `common`. If it was complete, its state becomes the fallback.
    Result<void> begin_catch_up(Position common) {
        TermHistory history = history_;
        history.truncate(common);
        EngineBatch records;
        if (incomplete_) return write(records, common, true, &history);
        Fallback fallback{position_, history_}; // g++ 16 would take a moved optional for uninitialized
        records.put_metadata(StoredKey::own(fallback_record(group_)), position_.encode() + history_.encode());
        KVILT_TRY(write(records, common, true, &history));
        fallback_ = std::move(fallback);
        return {};
    }

    Result<void> give_up_fallback() {
        EngineBatch records;
        records.put_metadata(StoredKey::own(fallback_record(group_)), {});
        KVILT_TRY(write(records, position_, incomplete_, nullptr));
        fallback_.reset();
        return {};
    }

    // Makes the vote durable, along with everything written before it.
    Result<void> set_voted_for(const Leader& leader) {
        Result<void> written = metadata_.write_durably(vote_record(group_), pack(leader));
        is_vote_durable_ = written.has_value();
        if (!written) {
            loaded_ = false;
            return written;
        }
        voted_for_ = leader;
        return {};
    }

    // Atomically writes `records` and the new position `to`.
    Result<void> advance_to(EngineBatch& records, Position to, bool incomplete = false) {
        if (to.term == position_.term) return write(records, to, incomplete, nullptr);
        TermHistory history = history_;
        history.begin(to.term, to.sequence);
        return write(records, to, incomplete, &history);
    }
    Result<void> advance_to(EngineBatch& records, Position to, bool incomplete, const TermHistory& history) {
        return write(records, to, incomplete, &history);
    }

    // Stores the current commit index without a write. Does not sync.
    Result<void> record_commits() {
        loaded_ = false;
        EngineBatch records;
        add_commit_record(records, position_, history_);
        if (records.count() != 0) KVILT_TRY(write_batch(replica_store_.engine(), records));
        loaded_ = true;
        return {};
    }

    Result<void> make_durable() { return metadata_.make_durable(); }

private:
    Result<void> write(EngineBatch& records, Position to, bool incomplete, const TermHistory* history) {
        loaded_ = false; // until the write has succeeded
        if (!incomplete && next_log_floor_.value_or(log_floor_) > to.sequence)
            next_log_floor_ = (history ? *history : history_).last_write(to);
        if (next_log_floor_) {
            char floor[sizeof log_floor_];
            coding::store(floor, *next_log_floor_);
            records.put_metadata(StoredKey::own(log_record(group_)), {floor, sizeof floor});
        }
        SmallBuffer<Position::bytes + 1> encoded;
        to.append_to(encoded);
        encoded.push_back(incomplete ? '\1' : '\0');
        records.put_metadata(StoredKey::own(position_name_), encoded);
        if (history != nullptr) add_history(records, *history);
        add_commit_record(records, to, history != nullptr ? *history : history_);
        if (incomplete_ && !incomplete) add_resume_point(records, {});
        if (fallback_ && !incomplete) records.put_metadata(StoredKey::own(fallback_record(group_)), {});
        KVILT_TRY(write_batch(replica_store_.engine(), records));
        log_floor_ = next_log_floor_.value_or(log_floor_);
        if (log_floor_ != no_log) next_log_floor_.reset();
        position_ = to;
        incomplete_ = incomplete;
        if (history != nullptr) history_ = TermHistory(*history);
        if (!incomplete) fallback_.reset();
        loaded_ = true;
        return {};
    }

    void add_commit_record(EngineBatch& records, Position to, const TermHistory& history) {
        if (!P::durable || commits_.leases == nullptr) return;
        const auto follow = [&](CommitBound& bound, bool only_synced) {
            if (replica_store_.engine().rejects_puts()) return bound.freeze(position_); // spares the reserve
            const auto [term, sequence] = commits_.leases->committed(group_, only_synced);
            const bool is_in_term = term == to.term && sequence >= history.start_of_last_term();
            return bound.follow(position_, to, is_in_term ? std::min(to, {term, sequence}) : Position());
        };
        const bool syncs = replica_store_.engine().syncs({});
        bool has_changed = follow(commit_record_.synced, !syncs);
        if (!syncs && commits_.boot_id != 0) has_changed |= follow(commit_record_.written, false);
        if (has_changed) records.put_metadata(StoredKey::own(commit_record(group_)), commit_record_.encode());
    }

    // Like the key log, the history gives way on a full disk, where every election takes its room from the reserve.
    void add_history(EngineBatch& records, const TermHistory& history) const {
        constexpr std::size_t bytes_when_full = 32 * Position::bytes;
        std::string terms = history.encode();
        if (terms.size() > bytes_when_full && replica_store_.engine().rejects_puts())
            terms.erase(0, terms.size() - bytes_when_full);
        records.put_metadata(StoredKey::own(terms_name_), terms);
    }

    Result<void> load() {
        bool valid = true;
        voted_for_ = {0, NodeId{0}};
        position_ = {};
        incomplete_ = false;
        history_ = {};
        fallback_.reset();
        // An empty record is equivalent to a missing one.
        const auto parse = [&](Bytes name, detail::FunctionRef<bool(coding::Reader)> decode) {
            return metadata_.view(name, [&](Bytes text) { valid &= text.empty() || decode(coding::Reader(text)); });
        };
        KVILT_TRY(parse(vote_record(group_), [&](coding::Reader reader) {
            voted_for_ = unpack(reader.fixed<std::uint64_t>());
            return reader.done();
        }));
        KVILT_TRY(parse(position_name_, [&](coding::Reader reader) {
            position_ = Position::decode(reader);
            incomplete_ = reader.fixed<std::uint8_t>() != 0;
            return reader.done();
        }));
        KVILT_TRY(parse(terms_name_, [&](coding::Reader reader) { return history_.decode(reader.rest()); }));
        KVILT_TRY_ASSIGN(commits, metadata_.read_text(commit_record(group_)));
        commit_record_ = CommitRecord::decode(commits);
        if (std::exchange(commit_record_.boot_id, commits_.boot_id) != commits_.boot_id) commit_record_.written = {};
        if (incomplete_)
            KVILT_TRY(parse(fallback_record(group_), [&](coding::Reader reader) {
                fallback_ = {Position::decode(reader), {}};
                return reader.ok() && fallback_->history.decode(reader.rest());
            }));
        next_log_floor_ = log_floor_ = incomplete_ ? no_log : history_.last_write(position_);
        KVILT_TRY(parse(log_record(group_), [&](coding::Reader reader) {
            const auto floor = reader.fixed<std::uint64_t>();
            if (incomplete_ ? floor != no_log : floor <= position_.sequence)
                log_floor_ = floor, next_log_floor_.reset();
            return reader.done();
        }));
        if (!valid)
            return failure(Errc::corruption, "open node", "the stored vote, log position or term history is malformed");
        if (!position_at_open_)
            position_at_open_ = !incomplete_ ? position_ : fallback_ ? fallback_->position : Position();
        loaded_ = true;
        return {};
    }

    ReplicaStore<P>& replica_store_;
    NodeMetadata& metadata_;
    GroupId group_;
    Commits commits_;
    std::string position_name_;
    std::string terms_name_;
    Leader voted_for_{0, NodeId{0}};
    Position position_{};
    std::optional<Position> position_at_open_{};
    bool incomplete_ = false;
    TermHistory history_{};
    CommitRecord commit_record_{};
    std::optional<Fallback> fallback_{};
    std::uint64_t log_floor_ = 0;
    std::optional<std::uint64_t> next_log_floor_{}; // for the next write to record
    bool is_vote_durable_ = true;
    bool loaded_ = false;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
