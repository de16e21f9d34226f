// Applies a commit to PostgreSQL exactly once.
// docs/decisions/0099-commit-on-postgresql-with-locks.md
//
// Isolation. A commit runs at READ COMMITTED under strict two-phase locking. It takes its Gates, and then locks rows in
// key order. Nothing that it has checked can change until it is visible, so the serial order is the commit order, and
// every snapshot is a prefix of it.
//
// Outcome. A session is a row in the $commits table, which one commit at a time uses. Each attempt has a new, even
// number. If its reply is lost, the client *settles* it, on whichever server is the primary by then.
//
// Invariants:
//   1. An attempt raises the session's row to its number. It fails if the row is missing or has reached that.
//   2. Settling raises a lower number to the next odd one. The row then tells whether the attempt was applied. If it
//      was not, invariant 1 ensures that it never will be, however late it arrives.
//   3. A commit is sent again only after the server has rejected the previous attempt, or after settling it.
//   4. Settling is itself a commit, so its acknowledgement proves that the standbys have the attempt too.
//   5. No session ID is used twice. Deleting a row is therefore safe at any time: see invariant 1.
//   6. The row moves to a new ID after a few commits. While any snapshot is open, the server keeps all versions of a
//      row, and each lookup of its ID visits them.
#pragma once

#include <kvilt/detail/remote/postgres/commit_call.hpp>
#include <kvilt/detail/remote/unknown_outcome.hpp>

#include <list>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::remote::postgres::detail {

// Thread-safe.
class Committer {
    struct Session {
        std::uint64_t id = 0; // 0 if it has no row
        std::uint64_t number = 0;
        std::uint64_t commits = 0;
    };

public:
    // Holds the session for one commit. Must be destroyed before the Committer.
    class Ticket {
    public:
        explicit Ticket(Committer& committer) : committer_(committer) {
            const std::lock_guard lock(committer_.mutex_);
            if (committer_.idle_.empty()) committer_.idle_.emplace_back();
            held_.splice(held_.begin(), committer_.idle_, committer_.idle_.begin());
        }
        Ticket(const Ticket&) = delete;
        Ticket& operator=(const Ticket&) = delete;
        ~Ticket() {
            const std::lock_guard lock(committer_.mutex_);
            if (session().id != 0) committer_.idle_.splice(committer_.idle_.begin(), held_);
        }

        Session& session() noexcept { return held_.front(); }

        Parameter claim{}; // the lock that Driver::claim_first() has taken in the commit's snapshot

    private:
        Committer& committer_;
        std::list<Session> held_{};
    };

    explicit Committer(Client& client) noexcept : client_(client) {}

    // Creates the session in advance, so that the commit can follow its snapshot without a pause.
    Result<void> prepare(Ticket& ticket) const {
        if (ticket.session().id != 0) return {};
        Call call(client_, "commit");
        KVILT_TRY(call.take_slot(SlotUse::write));
        return add_session(ticket.session(), call);
    }

    // `call` has a slot. With `in_snapshot`, its connection is still in the transaction of a snapshot. The result says
    // that the commit was applied or rejected.
    Result<CommitStatus> commit(Ticket& ticket, Call& call, const CommitCall& arguments, bool in_snapshot) {
        Session session = std::exchange(ticket.session(), {});
        Result<CommitStatus> status = commit_in(session, call, arguments, in_snapshot, ticket.claim);
        if (status.ok() || status.error() != Errc::outcome_unknown) ticket.session() = session;
        return status;
    }

private:
    static constexpr std::uint64_t commits_per_id = 32;

    Result<CommitStatus> commit_in(Session& session, Call& call, const CommitCall& arguments, bool in_snapshot,
                                   const Parameter& claim) {
        // Nothing is in doubt if the server has gone away before the commit is sent.
        const std::unique_ptr<Connection>& connection = call.slot->connection;
        if (connection != nullptr && connection->is_closed()) call.disconnect();
        in_snapshot = in_snapshot && connection != nullptr && connection->may_write && session.id != 0;
        for (;; in_snapshot = false) {
            if (session.id == 0) KVILT_TRY(add_session(session, call));
            if (!in_snapshot) KVILT_TRY(call.connect_to_write());
            const bool moves = (session.commits + 1) % commits_per_id == 0;
            const Attempt attempt{session.id, moves ? random_id() : session.id, session.number += 2,
                                  in_snapshot ? claim : Parameter()};
            auto [reply, status] = send(call, arguments, attempt, in_snapshot);
            if (is_in_doubt(reply)) {
                KVILT_TRY_ASSIGN(is_applied, settle(attempt, call));
                if (is_applied) status = CommitStatus::applied;
            }
            if (status == CommitStatus::no_session) {
                session = {};
            } else if (status) {
                if (status != CommitStatus::rejected)
                    session = {attempt.next_session, attempt.number, session.commits + 1};
                return *status;
            } else {
                KVILT_TRY(call.pause_after(reply));
            }
        }
    }

    // Returns no status after an error.
    std::pair<Reply, std::optional<CommitStatus>> send(Call& call, const CommitCall& arguments, const Attempt& attempt,
                                                       bool ends_snapshot) const {
        const Statement script[]{{client_.sql().keep_claim, attempt.claim},
                                 client_.sql().commit,
                                 arguments.statement(attempt, lock_timeout_ms(*call.slot->connection, call.limit()))};
        Reply reply = call.run(std::span(script).subspan(attempt.claim.size() != 0 ? 0 : ends_snapshot ? 1 : 2));
        if (!reply.ok() && attempt.claim.size() != 0) call.slot->connection.reset(); // it may still have the lock
        const std::optional<std::uint64_t> number = reply.rows.number(0, 0);
        if (!reply.ok() || reply.unreplicated) return {std::move(reply), std::nullopt};
        if (!number || *number > std::to_underlying(CommitStatus::wrong_server)) // in doubt, as a protocol violation
            return {Reply{.state = "08P01", .message = "the server's reply to a commit is malformed"}, std::nullopt};
        const auto status = static_cast<CommitStatus>(*number);
        if (status != CommitStatus::wrong_server) return {std::move(reply), status};
        call.disconnect();
        return {Call::wrong_server(), std::nullopt};
    }

    Result<void> add_session(Session& session, Call& call) const {
        const CommitCall nothing(client_, {}, {});
        for (;;) {
            KVILT_TRY(call.connect_to_write());
            const std::uint64_t id = random_id(); // a new one for each attempt: see invariant 5
            const auto [reply, status] = send(call, nothing, {.next_session = id}, false);
            if (status == CommitStatus::applied) return session = {id}, Result<void>();
            KVILT_TRY(call.pause_after(reply));
        }
    }

    // Returns whether the attempt was applied. If that is still running and moves the row, the update follows it.
    Result<bool> settle(const Attempt& attempt, Call& call) const {
        const Statements& sql = client_.sql();
        const Statement script[]{sql.begin_settling,
                                 sql.configure,
                                 {sql.settle, *attempt.session, attempt.next_session, attempt.number},
                                 sql.commit};
        if (call.limit().passed()) return unknown_outcome("commit", "the server did not complete it in time");
        const Result<Rows> rows = call.run_until_done(script);
        if (rows && rows->number(0, 0)) return rows->number(0, 0) == attempt.number;
        return unknown_outcome(
            "commit", "it was not acknowledged, and " +
                          (rows ? "the server no longer has the record of its session" : rows.error().subject));
    }

    Client& client_;
    std::mutex mutex_{};
    std::list<Session> idle_{};
};

} // namespace kvilt::inline KVILT_ABI::remote::postgres::detail
