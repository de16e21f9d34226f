// Transactions in a store whose values may expire.
// docs/decisions/0031-expired-records-are-tombstones.md
#pragma once

#include <kvilt/core/deadline.hpp>
#include <kvilt/front/transaction_node.hpp>

#include <algorithm>
#include <optional>
#include <span>
#include <utility>

namespace kvilt {

// As TransactionNode. Time stands still within the transaction: a value that it has read or written stays visible to it
// until the end, so a row and its index entries never disagree. If a value that it has read expires before the commit,
// the transaction runs again, as if somebody had erased the value.
template <class Node>
class ExpiringTransactionNode : public TransactionNode<Node> {
    using Base = TransactionNode<Node>;
    using Base::commit_;
    using Base::read_until_;
    using Base::reads_;
    using Base::writes_;

public:
    using typename Base::ScanCursor;
    using typename Base::SnapshotMark;
    using PutOptions = typename Node::PutOptions;
    using TimeLeft = typename Node::TimeLeft;

    using Base::Base;

    Result<void> put(Bytes key, Bytes value, const PutOptions& options) {
        KVILT_TRY_ASSIGN(deadline, deadline_of(options));
        writes_.write(key, value, deadline);
        return {};
    }
    Result<void> put(Bytes key, Bytes value, const WriteOptions& = {}) { return Base::put(key, value); }
    Result<bool> compare_and_set(Bytes key, std::optional<Bytes> expected, std::optional<Bytes> desired,
                                 const PutOptions& options) {
        bool same = !expected;
        KVILT_TRY_ASSIGN(deadline, deadline_of(options));
        KVILT_TRY(view_until(key, std::nullopt, [&](Bytes value, Deadline present) {
            same = expected && *expected == value;
            if (!options.has_deadline()) deadline = present;
        }));
        if (same) writes_.write(key, desired, deadline);
        return same;
    }
    Result<bool> compare_and_set(Bytes key, std::optional<Bytes> expected, std::optional<Bytes> desired,
                                 const WriteOptions& = {}) {
        return compare_and_set(key, expected, desired, PutOptions{});
    }

    template <class Use>
    Result<bool> view(Bytes key, const std::optional<SnapshotMark>& at, Use&& use) const {
        return view_until(key, at, [&](Bytes value, Deadline) { use(value); });
    }

    // For rows that have entries in indexes: see collections/row_commit.hpp.
    template <class Use>
    Result<bool> view_record(Bytes key, const std::optional<SnapshotMark>& at, Use&& use) const {
        return view_until(key, at, [&](Bytes value, Deadline deadline) {
            const DeadlineStamp stamp(deadline);
            use(Record{.key = key, .cell = {.stamp = stamp.bytes(), .value = value}});
        });
    }
    // Decides once, for a row and all its index entries, whether the TTL has already run out.
    Result<Deadline> deadline_of(const PutOptions& options) {
        KVILT_TRY_ASSIGN(deadline, commit_.node().deadline_of(options));
        return deadline != no_deadline && deadline <= commit_.node().now() ? WriteSet::expired : deadline;
    }
    Result<bool> apply_if(std::span<const engine::ExpectedValue> expected, Deadline, const Batch& batch,
                          const WriteOptions& options) {
        KVILT_TRY_ASSIGN(same, engine::all_present(*this, expected)); // the deadline was read in this transaction
        if (same) KVILT_TRY(Base::apply(batch, options));
        return same;
    }

    ScanCursor scan(Range range, const std::optional<SnapshotMark>& at, MapRows rows = MapRows::shown) const {
        return Base::template open_scan<ScanCursor>(noting_snapshot(), at, {.rows = rows}, std::move(range));
    }
    auto scan_shard(std::size_t shard, Range range, const std::optional<SnapshotMark>& at) const
        requires cluster::sharded<Node>
    {
        return Base::open_shard_scan(noting_snapshot(), at, shard, std::move(range));
    }

    Result<std::optional<TimeLeft>> time_left(Bytes key) const {
        std::optional<TimeLeft> left;
        KVILT_TRY(view_until(key, std::nullopt,
                             [&](Bytes, Deadline deadline) { left = commit_.node().time_until(deadline); }));
        return left;
    }

private:
    // The snapshot, for scans. What they find lowers read_until_.
    typename Node::SnapshotMark noting_snapshot() const {
        auto at = commit_.snapshot();
        if constexpr (cluster::sharded<Node>)
            for (auto& one : at) one.first_deadline = &read_until_;
        else
            at.first_deadline = &read_until_;
        return at;
    }

    // Calls use(Bytes value, Deadline).
    template <class Use>
    Result<bool> view_until(Bytes key, const std::optional<SnapshotMark>& at, Use&& use) const {
        if (const WriteSet::Write* const own = Base::own_write(key, at)) {
            if (own->value) use(Bytes(*own->value), own->deadline);
            return own->value.has_value();
        }
        reads_.add(key);
        return commit_.node().view_record(key, commit_.snapshot(), [&](const Record& record) {
            const Deadline deadline = DeadlineStamp::read(record.cell);
            read_until_ = std::min(read_until_, deadline);
            use(record.cell.value, deadline);
        });
    }
};

} // namespace kvilt
