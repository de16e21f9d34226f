// Applies a commit to PostgreSQL exactly once, as one pipeline.
// docs/decisions/0099-commit-on-postgresql-with-locks.md
//
// Isolation. A commit runs at READ COMMITTED under strict two-phase locking. It takes its Gates, and then locks each
// key that it guards or writes, in key order. An absent key is locked by inserting a row for it. Nothing that it has
// checked can change until it is visible, so the serial order is the commit order, and every snapshot is a prefix of
// it.
//
// Outcome. A session is a row in the $commits table, which one commit at a time uses. Each attempt has a new, even
// number. If its reply is lost, the client *settles* it, on whichever server is the primary by then.
//
// Invariants:
//   1. An attempt first raises the session's row to its number. It fails if the row is missing or has reached that.
//   2. Settling raises a lower number to the next odd one. The row then tells whether the attempt was applied. If it
//      was not, invariant 1 ensures that it never will be, however late it arrives.
//   3. A commit is sent again only after the server has rejected the previous attempt, or after settling it.
//   4. Settling is itself a commit, so its acknowledgement proves that the standbys have the attempt too.
//   5. A session's row is inserted only once. Deleting it is therefore safe at any time: see invariant 1.
#pragma once

#include <kvilt/detail/remote/postgres/call.hpp>
#include <kvilt/detail/remote/postgres/gates.hpp>
#include <kvilt/detail/remote/unknown_outcome.hpp>
#include <kvilt/remote/driver.hpp>

#include <mutex>
#include <optional>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::postgres::detail {

// The upper bound of an unbounded range.
inline const std::string& end_of(const Range& range, std::string& storage) {
    return range.to ? *range.to : storage.assign(key_bytes_max + 1, '\xff');
}

// The statements of one attempt. The guards and writes must outlive it.
class CommitScript {
public:
    CommitScript(const Statements& sql, const Guards& guards, const Mutations& writes, std::uint64_t session,
                 std::uint64_t number, bool ends_snapshot)
        : sql_(sql), version_(mix(session, number) % version_modulus) {
        if (ends_snapshot) script_.emplace_back(sql.commit);
        script_.emplace_back(sql.begin_commit);
        claim_at_ = script_.size();
        script_.emplace_back(sql.claim, session, number);
        if (sql.has_gates()) script_.emplace_back(sql.take_gates, gates_ = Gates(guards, writes).text());
        for (const RangeGuard& guard : guards.ranges) {
            std::uint64_t sum = 0;
            for (const KeyGuard& entry : guard.entries) sum = (sum + entry.version) % version_modulus;
            script_.emplace_back(sql.check_range, guard.range.from, end_of(guard.range, end_), sum);
        }
        add_keys(guards, writes);
        for (const Range& range : writes.erased_ranges)
            script_.emplace_back(sql.erase_range, range.from, end_of(range, end_));
        script_.emplace_back(sql.commit);
    }
    CommitScript(const CommitScript&) = delete;
    CommitScript& operator=(const CommitScript&) = delete;

    const Script& statements() const noexcept { return script_; }

    // Whatever went wrong in COMMIT itself, only settling can tell the outcome.
    bool is_in_doubt(const Reply& reply) const noexcept {
        return reply.lost || reply.unreplicated || (!reply.ok() && reply.completed + 1 >= script_.size());
    }
    bool lacks_session(const Reply& reply) const noexcept { return is_guard(reply) && reply.completed == claim_at_; }
    static bool is_guard(const Reply& reply) noexcept { return reply.state == "22012" || reply.state == "23505"; }

private:
    static Parameter deadline_of(Deadline deadline) noexcept {
        return deadline == no_deadline ? Parameter() : deadline;
    }

    void add_keys(const Guards& guards, const Mutations& writes) {
        const bool is_alone =
            guards.keys.empty() && guards.ranges.empty() && writes.erased_ranges.empty() && writes.keys.size() == 1;
        auto guard = guards.keys.begin();
        for (const Mutation& write : writes.keys) {
            const KeyGuard* own = nullptr;
            for (; guard != guards.keys.end() && guard->key <= write.key; ++guard) {
                if (own != nullptr) add_guarded(*own, nullptr);
                own = guard->key == write.key ? &*guard : nullptr;
                if (own == nullptr) add_guarded(*guard, nullptr);
            }
            if (own != nullptr) {
                add_guarded(*own, &write);
            } else if (write.value) {
                script_.emplace_back(sql_.upsert, write.key, *write.value, deadline_of(write.deadline), version_);
            } else {
                if (!is_alone) script_.emplace_back(sql_.lock_key, write.key, Bytes(), Parameter(), version_);
                script_.emplace_back(sql_.erase, write.key);
            }
        }
        for (; guard != guards.keys.end(); ++guard) add_guarded(*guard, nullptr);
    }

    // `write` is null, or has the guard's key.
    void add_guarded(const KeyGuard& guard, const Mutation* write) {
        const bool puts = write != nullptr && write->value;
        const Bytes value = puts ? *write->value : Bytes();
        const Parameter deadline = puts ? deadline_of(write->deadline) : Parameter();
        if (guard.wants == KeyGuard::Wants::absence) {
            script_.emplace_back(sql_.insert, guard.key, value, deadline, version_);
            if (!puts) script_.emplace_back(sql_.erase, guard.key);
            return;
        }
        const bool by_version = guard.wants == KeyGuard::Wants::version;
        const Parameter old_version = by_version ? guard.version : Parameter();
        const Parameter old_value = by_version ? Parameter() : guard.value;
        const Parameter old_deadline = deadline_of(guard.deadline);
        if (puts)
            script_.emplace_back(sql_.check_and_put, guard.key, old_version, old_value, old_deadline, value, deadline,
                                 version_);
        else
            script_.emplace_back(write != nullptr ? sql_.check_and_erase : sql_.check, guard.key, old_version,
                                 old_value, old_deadline);
    }

    const Statements& sql_;
    const Version version_;
    std::string gates_{};
    std::string end_{};
    Script script_{};
    std::size_t claim_at_ = 0;
};

// Thread-safe.
class Committer {
public:
    explicit Committer(Client& client) noexcept : client_(client) {}

    // `call` has a slot. With `in_snapshot`, its connection is still in the transaction of a snapshot.
    Result<bool> commit(Call& call, const Guards& guards, const Mutations& writes, bool in_snapshot) {
        Session session = take_session();
        Result<bool> committed = commit_in(session, call, guards, writes, in_snapshot);
        if (committed.ok() || committed.error() != Errc::outcome_unknown) {
            const std::lock_guard lock(mutex_);
            idle_.push_back(session);
        }
        return committed;
    }

private:
    struct Session {
        std::uint64_t id = 0; // 0 if it has no row
        std::uint64_t number = 0;
    };

    Session take_session() {
        const std::lock_guard lock(mutex_);
        if (idle_.empty()) return {};
        const Session session = idle_.back();
        idle_.pop_back();
        return session;
    }

    Result<bool> commit_in(Session& session, Call& call, const Guards& guards, const Mutations& writes,
                           bool in_snapshot) {
        // Nothing is in doubt if the server has gone away before the commit is sent.
        if (call.slot->connection != nullptr && call.slot->connection->is_closed()) call.disconnect();
        for (in_snapshot = in_snapshot && call.slot->connection != nullptr && session.id != 0;; in_snapshot = false) {
            if (session.id == 0) KVILT_TRY(add_session(session, call));
            if (!in_snapshot) KVILT_TRY(call.connect());
            const CommitScript script(client_.sql(), guards, writes, session.id, session.number += 2, in_snapshot);
            const Reply reply = call.run(script.statements());
            if (script.is_in_doubt(reply)) {
                KVILT_TRY_ASSIGN(is_applied, settle(session, call));
                if (is_applied) return true;
            } else if (reply.ok()) {
                return true;
            } else if (script.lacks_session(reply)) {
                session = {};
                continue;
            } else if (script.is_guard(reply)) {
                return false;
            }
            KVILT_TRY(call.pause_after(reply));
        }
    }

    Result<void> add_session(Session& session, Call& call) const {
        for (;;) {
            KVILT_TRY(call.connect());
            const std::uint64_t id = random_id(); // a new one for each attempt: see invariant 5
            const Statement insert(client_.sql().add_session, id);
            const Reply reply = call.run({&insert, 1});
            if (reply.ok() && !reply.unreplicated) return session = {id, 0}, Result<void>();
            KVILT_TRY(call.pause_after(reply));
        }
    }

    // Returns whether the last attempt was applied.
    Result<bool> settle(const Session& session, Call& call) const {
        const Statements& sql = client_.sql();
        const Statement script[]{sql.begin_commit, {sql.settle, session.id, session.number}, sql.commit};
        const Result<Rows> rows = call.run_until_done(script);
        if (rows && rows->size() == 1) return rows->number(0, 0) == session.number;
        return unknown_outcome("commit",
                               "the reply was lost, and " + (rows ? "the server no longer has the record of its session"
                                                                  : rows.error().subject));
    }

    Client& client_;
    std::mutex mutex_{};
    std::vector<Session> idle_{};
};

} // namespace kvilt::inline KVILT_ABI::remote::postgres::detail
