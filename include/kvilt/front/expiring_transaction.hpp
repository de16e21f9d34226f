// Transactions in a store whose values may expire.
// docs/decisions/0031-expired-records-are-tombstones.md
#pragma once

#include <kvilt/core/deadline.hpp>
#include <kvilt/front/transaction_node.hpp>

#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <utility>

namespace kvilt {

// As TransactionNode. What the transaction reads is there as of the time of its snapshot. If a value that it has read
// expires before the commit, the transaction runs again, as if somebody had erased the value.
template <class Node>
class ExpiringTransactionNode : public TransactionNode<Node> {
    using Base = TransactionNode<Node>;
    using Base::commit_;
    using Base::reads_;
    using Base::writes_;

public:
    using typename Base::ScanCursor;
    using typename Base::SnapshotMark;
    using PutOptions = typename Node::PutOptions;
    using TimeLeft = typename Node::TimeLeft;

    using Base::Base;

    Result<bool> commit(const WriteOptions& options) {
        if (writes_.empty()) return true;
        Batch batch;
        for (const auto& [key, write] : writes_.writes()) {
            const DeadlineStamp stamp(own_deadline(key));
            if (write->value)
                batch.add({.key = key, .cell = {.stamp = stamp.bytes(), .value = *write->value}});
            else
                batch.add({.key = key, .cell = {.kind = Kind::tombstone}});
        }
        return commit_.commit(batch, reads_, options, read_until_);
    }

    Result<void> put(Bytes key, Bytes value, const PutOptions& options) {
        KVILT_TRY_ASSIGN(deadline, commit_.node().deadline_of(options));
        write(key, value, deadline);
        return {};
    }
    Result<void> put(Bytes key, Bytes value, const WriteOptions& = {}) {
        write(key, value, no_deadline);
        return {};
    }
    Result<void> erase(Bytes key, const WriteOptions& = {}) {
        write(key, std::nullopt, no_deadline);
        return {};
    }
    Result<void> apply(const Batch& batch, const WriteOptions& = {}) {
        KVILT_TRY(batch.check());
        batch.for_each([this](const LogRecord& record) {
            write(record.key(), record.kind() == Kind::put ? std::optional(record.value()) : std::nullopt,
                  DeadlineStamp::read(record.cell()));
        });
        return {};
    }
    Result<bool> compare_and_set(Bytes key, std::optional<Bytes> expected, std::optional<Bytes> desired,
                                 const PutOptions& options) {
        bool same = !expected;
        KVILT_TRY_ASSIGN(deadline, commit_.node().deadline_of(options));
        KVILT_TRY(view_until(key, std::nullopt, [&](Bytes value, Deadline present) {
            same = expected && *expected == value;
            if (!options.has_deadline()) deadline = present;
        }));
        if (same) write(key, desired, deadline);
        return same;
    }
    Result<bool> compare_and_set(Bytes key, std::optional<Bytes> expected, std::optional<Bytes> desired,
                                 const WriteOptions& = {}) {
        return compare_and_set(key, expected, desired, PutOptions{});
    }

    template <class Use>
    Result<bool> view(Bytes key, std::optional<SnapshotMark> at, Use&& use) const {
        return view_until(key, at, [&](Bytes value, Deadline) { use(value); });
    }

    // For rows that have entries in indexes: see collections/row_commit.hpp.
    template <class Use>
    Result<bool> view_record(Bytes key, std::optional<SnapshotMark> at, Use&& use) const {
        return view_until(key, at, [&](Bytes value, Deadline deadline) {
            const DeadlineStamp stamp(deadline);
            use(Record{.key = key, .cell = {.stamp = stamp.bytes(), .value = value}});
        });
    }
    Result<Deadline> deadline_of(const PutOptions& options) { return commit_.node().deadline_of(options); }
    Result<bool> apply_if(std::span<const engine::ExpectedValue> expected, Deadline, const Batch& batch,
                          const WriteOptions& options) {
        KVILT_TRY_ASSIGN(same, engine::all_present(*this, expected)); // the deadline was read in this transaction
        if (same) KVILT_TRY(apply(batch, options));
        return same;
    }

    ScanCursor scan(Range range, std::optional<SnapshotMark>, MapRows rows = MapRows::shown) const {
        auto stored = commit_.node().scan(range, noting_snapshot(), rows);
        return ScanCursor(std::move(stored), reads_, writes_, {.rows = rows}, std::move(range));
    }
    auto scan_shard(std::size_t shard, Range range, std::optional<SnapshotMark>) const
        requires cluster::sharded<Node>
    {
        auto stored = commit_.node().scan_shard(shard, range, noting_snapshot());
        return TransactionScan(std::move(stored), reads_, writes_, {.shard = shard}, std::move(range));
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

    Deadline own_deadline(Bytes key) const {
        const auto own = deadlines_.find(key);
        return own == deadlines_.end() ? no_deadline : own->second;
    }

    void write(Bytes key, std::optional<Bytes> value, Deadline deadline) {
        if (deadline <= commit_.node().now()) value.reset();
        writes_.write(key, value);
        deadlines_.insert_or_assign(std::string(key), deadline);
    }

    // Calls use(Bytes value, Deadline).
    template <class Use>
    Result<bool> view_until(Bytes key, std::optional<SnapshotMark> at, Use&& use) const {
        const WriteSet::Write* own = writes_.find(key);
        if (at) own = WriteSet::visible(own, at->scan);
        if (own != nullptr) {
            if (own->value) use(Bytes(*own->value), own_deadline(key));
            return own->value.has_value();
        }
        reads_.add(key);
        return commit_.node().view_record(key, commit_.snapshot(), [&](const Record& record) {
            const Deadline deadline = DeadlineStamp::read(record.cell);
            read_until_ = std::min(read_until_, deadline);
            use(record.cell.value, deadline);
        });
    }

    std::map<std::string, Deadline, std::less<>> deadlines_{}; // of the last write of each key
    mutable Deadline read_until_ = no_deadline;                // when the first value that was read expires
};

} // namespace kvilt
