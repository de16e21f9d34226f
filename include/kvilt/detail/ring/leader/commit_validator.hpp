// Checks the condition of a commit on the leader.
// docs/design/ring_commits.md
#pragma once

#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/ring/leader/commit.hpp>
#include <kvilt/detail/ring/leader/group_state.hpp>
#include <kvilt/detail/ring/leader/key_log.hpp>
#include <kvilt/detail/ring/node/replica_store.hpp>

#include <algorithm>

namespace kvilt::inline KVILT_ABI::detail::ring {

// The group must not change until the commit has been written. A read set is checked against the key log
// alone, so a transaction that has scanned a large range does not keep other writers waiting.
template <class P>
class CommitValidator {
public:
    CommitValidator(const ReplicaStore<P>& replica_store, const GroupState<P>& state, const KeyLog<P>& log)
        : replica_store_(replica_store), state_(state), log_(log) {}

    Result<Verdict> check(ShardId shard, Bytes condition) const {
        if (condition.empty()) return Verdict::committed;
        coding::Reader terms(condition);
        const auto type = static_cast<CommitCondition::Type>(terms.fixed<std::uint8_t>());
        const auto deadline = terms.fixed<Deadline>();
        KVILT_TRY_ASSIGN(verdict, type == CommitCondition::Type::values ? check_values(shard, deadline, terms)
                                                                        : check_reads(shard, deadline, terms));
        if (!terms.ok()) return failure(Errc::corruption, "commit", "the condition is malformed");
        return verdict;
    }

private:
    using C = typename P::Conflict;

    Result<Verdict> check_values(ShardId shard, Deadline first_deadline, coding::Reader& terms) const {
        for (bool is_first = true; terms.ok() && !terms.rest().empty(); is_first = false) {
            const CommitCondition::Term term = CommitCondition::read_term(terms);
            bool is_equal = !term.second;
            Deadline deadline = no_deadline;
            KVILT_TRY(replica_store_.read_cold(shard, term.key, [&](const Cell& cell) {
                if (C::values(cell) == 0) return;
                deadline = C::deadline(cell);
                is_equal = term.second == cell.value && (!is_first || deadline == first_deadline);
            }));
            KVILT_TRY(replica_store_.check_unexpired(deadline));
            if (!is_equal) return Verdict::mismatch;
        }
        return Verdict::committed;
    }

    Result<Verdict> check_reads(ShardId shard, Deadline read_until, coding::Reader& terms) const {
        const Position snapshot = Position::decode(terms);
        if (read_until != no_deadline && read_until <= replica_store_.ring_time()) return Verdict::conflict;
        if (snapshot == state_.position()) return Verdict::committed;
        std::string from = log_entry_after(snapshot.sequence), keys;
        if (!state_.history().contains(snapshot, state_.position()) || !log_.has_all_from(from) ||
            state_.position().sequence - snapshot.sequence > 1'024)
            return Verdict::too_old;
        KVILT_TRY_ASSIGN(is_all, log_.read(from, state_.position().sequence, 1_MiB, keys));
        if (!is_all) return Verdict::too_old;
        KeySet written;
        KVILT_TRY(written.add_list(keys));
        while (!written.empty() && terms.ok() && !terms.rest().empty()) {
            const CommitCondition::Term read = CommitCondition::read_term(terms);
            const StoredKey first = replica_store_.stored(shard, read.key);
            const std::string end =
                read.is_one_key() ? std::string(Bytes(first)) + '\0'
                                  : std::string(Bytes(replica_store_.stored_end(shard, read.second.value_or(Bytes()))));
            if (!written.overlaps(first, end)) continue;
            // An erased range, or an entry of an earlier term, may name more keys than have changed. Then the values
            // decide.
            const bool is_exact = snapshot.term == state_.position().term && !written.ranges.overlaps(first, end);
            return is_exact ? Verdict::conflict : Verdict::too_old;
        }
        return Verdict::committed;
    }

    const ReplicaStore<P>& replica_store_;
    const GroupState<P>& state_;
    const KeyLog<P>& log_;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
