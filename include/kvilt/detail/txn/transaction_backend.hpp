// What the maps of a transaction forward their calls to, in the place of the store's engine or router.
// docs/decisions/0029-the-log-tells-of-conflicts.md, docs/decisions/0031-expired-records-are-tombstones.md
#pragma once

#include <kvilt/detail/txn/optimistic_commit.hpp>
#include <kvilt/detail/txn/transaction_scan.hpp>
#include <kvilt/detail/txn/write_set.hpp>

#include <algorithm>
#include <optional>
#include <span>
#include <utility>

namespace kvilt {

// Reads from a snapshot, which it takes at the first read, and from its own writes. Keeps all writes until commit().
// For one thread; destroy it before `Backend`. It has the calls of a backend that collections use, and ignores their
// option `sync`.
//
// With TTLs, time stands still within the transaction: a value that it has read or written stays visible to it until
// the end, so a row and its index entries never disagree. If a value that it has read expires before the commit, the
// transaction runs again, as if another writer had erased the value.
template <class Backend>
class TransactionBackend {
public:
    // The one snapshot of the transaction, with the writes that it had made when the mark was taken.
    using ReadPoint = WriteSet::Reader;
    using ScanCursor = TransactionScan<Backend, typename Backend::ScanCursor, false>;
    using PutOptions = typename Backend::PutOptions;
    static constexpr bool expires = Backend::expires;

    explicit TransactionBackend(Backend& backend) : commit_(backend) {}

    const Backend* store() const noexcept { return &commit_.backend(); }

    // Writes everything, unless another commit has changed what was read here. Returns whether it did. Must be the last
    // call if it returns true or an error.
    Result<bool> commit(const WriteOptions& options) {
        if (writes_.empty()) return true; // what was read was there at the moment of the snapshot
        KVILT_TRY_ASSIGN(batch, writes_.batch());
        for (const auto& fence : fences_.fences()) batch.require(*fence);
        Result<bool> committed = commit_.commit(batch, reads_, options, read_until_);
        if (!committed && committed.error() == Errc::conflict && !batch.check_fences()) return false;
        return committed;
    }

    // The transaction runs again if the fence does not hold at its commit.
    void require(const Fence& fence) { fences_.require(fence); }

    // See OptimisticCommit. Call it before the first read.
    void hold_back_writers(engine::LeaseClock::duration expected) { commit_.hold_back_writers(expected); }

    // ---- calls of a backend

    template <class Options = WriteOptions>
    Result<void> put(Bytes key, Bytes value, const Options& options = {}) {
        KVILT_TRY_ASSIGN(deadline, deadline_in(options));
        writes_.write(key, value, deadline.value_or(no_deadline));
        return {};
    }
    Result<void> erase(Bytes key, const WriteOptions& = {}) {
        writes_.write(key, std::nullopt);
        return {};
    }
    Result<void> apply(const Batch& batch, const WriteOptions& = {}) { return writes_.apply(batch); }
    // The value keeps its TTL unless `options` sets one.
    template <class Options = WriteOptions>
    Result<bool> compare_and_set(Bytes key, std::optional<Bytes> expected, std::optional<Bytes> desired,
                                 const Options& options = {}) {
        KVILT_TRY_ASSIGN(deadline, deadline_in(options));
        bool same = !expected;
        KVILT_TRY(read(key, std::nullopt, [&](Bytes value, Deadline current) {
            same = expected && *expected == value;
            if (!deadline) deadline = current;
        }));
        if (same) writes_.write(key, desired, deadline.value_or(no_deadline));
        return same;
    }
    // Need not compare the deadline, which the caller has read in this transaction.
    Result<bool> apply_if(std::span<const engine::ExpectedValue> expected, Deadline, const Batch& batch,
                          const WriteOptions& options) {
        KVILT_TRY_ASSIGN(same, engine::all_present(*this, expected));
        if (same) KVILT_TRY(apply(batch, options));
        return same;
    }

    ReadPoint take_snapshot() const { return ReadPoint(writes_); }
    void release_snapshot(const ReadPoint&) const noexcept {}

    // The bytes are valid until `use` returns, which must not write the same key.
    template <class Use>
    Result<bool> view(Bytes key, const std::optional<ReadPoint>& at, Use&& use) const {
        return read(key, at, [&](Bytes value, Deadline) { use(value); });
    }
    // For rows that have entries in indexes: see detail/collections/row_commit.hpp.
    template <class Use>
    Result<bool> view_record(Bytes key, const std::optional<ReadPoint>& at, Use&& use) const {
        return read(key, at, [&](Bytes value, Deadline deadline) {
            const DeadlineStamp stamp(deadline);
            use(Record{.key = key, .cell = {.stamp = stamp.bytes(), .value = value}});
        });
    }

    ScanCursor scan(Range range, const std::optional<ReadPoint>& at, KeySpace rows = KeySpace::all) const {
        return open_scan<ScanCursor>(at, {.rows = rows}, std::move(range));
    }

    // For tables, whose queries ask one shard.
    std::size_t shard_count() const noexcept
        requires cluster::sharded<Backend>
    {
        return commit_.backend().shard_count();
    }
    std::size_t shard_index(Bytes key) const
        requires cluster::sharded<Backend>
    {
        return commit_.backend().shard_index(key);
    }
    auto scan_shard(std::size_t shard, Range range, const std::optional<ReadPoint>& at) const
        requires cluster::sharded<Backend>
    {
        using Cursor = decltype(commit_.backend().scan_shard(shard, range, commit_.snapshot()));
        return open_scan<TransactionScan<Backend, Cursor, true>>(at, {.shard = shard}, std::move(range));
    }

    // ---- TTL

    // Decides once, for a row and all its index entries, whether the TTL has already run out.
    Result<Deadline> deadline_of(const PutOptions& options)
        requires expires
    {
        KVILT_TRY_ASSIGN(deadline, commit_.backend().deadline_of(options));
        return deadline != no_deadline && deadline <= commit_.backend().now() ? WriteSet::expired : deadline;
    }

    Result<std::optional<std::chrono::microseconds>> ttl(Bytes key) const
        requires expires
    {
        std::optional<std::chrono::microseconds> left;
        KVILT_TRY(
            read(key, std::nullopt, [&](Bytes, Deadline deadline) { left = commit_.backend().time_until(deadline); }));
        return left;
    }

private:
    // Empty if `options` sets no TTL.
    template <class Options>
    Result<std::optional<Deadline>> deadline_in([[maybe_unused]] const Options& options) {
        if constexpr (engine::TtlOptions<Options>)
            if (options.has_deadline()) {
                KVILT_TRY_ASSIGN(deadline, deadline_of(options));
                return std::optional(deadline);
            }
        return std::optional<Deadline>();
    }

    // Calls use(Bytes value, Deadline) with the transaction's own write, or else with the value at its snapshot.
    template <class Use>
    Result<bool> read(Bytes key, const std::optional<ReadPoint>& at, Use use) const {
        if (const WriteSet::Write* const own = writes_.find(key, at ? at->at() : writes_.last())) {
            if (own->value) use(Bytes(*own->value), own->deadline);
            return own->value.has_value();
        }
        reads_.add(key);
        return commit_.backend().view_record(key, commit_.snapshot(), [&](const Record& record) {
            const Deadline deadline = expires ? DeadlineStamp::read(record.cell) : no_deadline;
            read_until_ = std::min(read_until_, deadline);
            use(record.cell.value, deadline);
        });
    }

    // Each value that the scan finds lowers read_until_.
    template <class Scan>
    Scan open_scan(const std::optional<ReadPoint>& own, const engine::ReadSet::Place& place, Range range) const {
        typename Backend::ReadPoint stored = commit_.snapshot();
        if constexpr (expires && cluster::sharded<Backend>)
            for (auto& shard : stored) shard.first_deadline = &read_until_;
        else if constexpr (expires)
            stored.first_deadline = &read_until_;
        return Scan({&commit_.backend(), std::move(stored), &writes_, own ? *own : take_snapshot()}, reads_, place,
                    std::move(range));
    }

    mutable cluster::OptimisticCommit<Backend> commit_; // changed by reads, as the other members are
    mutable engine::ReadSet reads_{};
    mutable WriteSet writes_{};
    Batch fences_{};                            // has no records
    mutable Deadline read_until_ = no_deadline; // when the first value that was read expires
};

// Measures one attempt of a transaction. It does nothing unless the store has a monitor: see <kvilt/monitoring.hpp>.
template <class Backend>
struct TransactionMonitor {
    using Unmonitored = Backend; // the transaction reads from it and commits to it

    explicit TransactionMonitor(Backend&) noexcept {}
    static Result<bool> reported(Result<bool> committed) { return committed; }
};

} // namespace kvilt
