// Commits transactions on a ring with leaders. The public API is in <kvilt/transaction.hpp>.
// docs/design/ring_commits.md
#pragma once

#include <kvilt/detail/engine/read/snapshot_comparison.hpp>
#include <kvilt/detail/ring/commit/ring_commits.hpp>
#include <kvilt/detail/ring/commit/ring_snapshot.hpp>
#include <kvilt/detail/ring/commit/writer_gate.hpp>

#include <optional>

namespace kvilt::inline KVILT_ABI::detail::ring {

// The counterpart of engine::OptimisticCommit. The leader validates the read set against its recent writes. If it no
// longer has them all, the transaction is revalidated by value, the second time with other writers blocked. Not
// thread-safe, and must be destroyed before the cluster.
template <class Ring>
class RingCommitter {
public:
    using ReadPoint = RingReadPoint<Ring>;

    explicit RingCommitter(Cluster<Ring>& cluster) : cluster_(cluster) {}
    RingCommitter(const RingCommitter&) = delete;
    RingCommitter& operator=(const RingCommitter&) = delete;
    ~RingCommitter() {
        if (creator_.is_current()) admit_writers();
    }

    Cluster<Ring>& backend() const noexcept { return cluster_; }

    const ReadPoint& snapshot() {
        if (at_.snapshot == nullptr) at_ = cluster_.take_snapshot();
        return at_;
    }

    void hold_back_writers([[maybe_unused]] detail::LeaseClock::duration expected) {
        admit_writers();
        held_since_snapshot_ = at_.snapshot == nullptr;
        if constexpr (Ring::Threads::many) turn_ = cluster_.writer_gate().close(4 * expected + lease_min);
    }

    // A transaction without writes needs no commit, but it must not span partition keys either.
    Result<void> check_read_only(const engine::ReadSet& reads) const {
        PartitionScope<Ring> scope;
        scope.add(reads);
        KVILT_TRY(scope.key());
        return {};
    }

    // See engine::OptimisticCommit::commit().
    Result<bool> commit(const Batch& batch, engine::ReadSet& reads, const WriteOptions& given, Deadline read_until) {
        const RingCommits<Ring> commits(cluster_);
        const RingWriteOptions options{.sync = given.sync};
        PartitionScope<Ring> scope = commits.scope_of(batch);
        scope.add(reads);
        KVILT_TRY_ASSIGN(key, scope.key());
        KVILT_TRY(commits.check(batch, options));
        if (at_.snapshot != nullptr) KVILT_TRY(at_.snapshot->status());
        reads.sort();
        detail::LeaseClock::duration revalidation_took{};
        for (int revalidations = 0;;) {
            const std::optional<CommitCondition> condition = condition_of(key, reads, read_until);
            Commit commit{.condition = condition ? condition->bytes() : Bytes(), .call = StoreCall::transaction};
            KVILT_TRY(commits.send(key, batch, commit, options));
            if (commit.verdict != Verdict::too_old) return commit.verdict == Verdict::committed;
            if (++revalidations > 2) return false;
            if (revalidations == 2) hold_back_writers(revalidation_took);
            const detail::WorkTimer timer;
            if (!revalidate(reads)) return false;
            revalidation_took = timer.elapsed();
        }
    }

private:
    // Longer than for an engine, because it also covers the writes in flight, which may sync.
    static constexpr std::chrono::milliseconds lease_min{200};

    // Returns nothing if the transaction has read nothing from the key's group.
    std::optional<CommitCondition> condition_of(Bytes key, const engine::ReadSet& reads, Deadline read_until) const {
        const auto position = at_.snapshot != nullptr ? at_.snapshot->position_of(key) : std::nullopt;
        if (!position) return std::nullopt;
        const bool is_alone = held_since_snapshot_ && (!turn_ || cluster_.writer_gate().is_closed_for(*turn_));
        CommitCondition condition(*position, is_alone ? no_deadline : read_until); // nobody has seen an expiry
        for (const Bytes read : reads.keys()) condition.add_read(read);
        for (const auto& [place, ranges] : reads.ranges())
            for (const Range& range : ranges) condition.add_read(range, place.rows);
        return condition;
    }

    // Moves to a new snapshot if the reads have the same results there. An unreadable snapshot counts as a conflict,
    // and the next attempt reports the error if it persists.
    bool revalidate(const engine::ReadSet& reads) {
        ReadPoint later = cluster_.take_snapshot();
        if (!engine::SnapshotComparison(cluster_, at_, later).has_same(reads).value_or(false)) return false;
        at_ = std::move(later);
        return true;
    }

    void admit_writers() noexcept {
        if (turn_) cluster_.writer_gate().open(*std::exchange(turn_, std::nullopt));
    }

    Cluster<Ring>& cluster_;
    ReadPoint at_{};
    std::optional<typename WriterGate<typename Ring::Threads>::Turn> turn_{};
    bool held_since_snapshot_ = false;
    detail::CreatorProcess creator_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
