// The backend for one attempt of a transaction, layered on the backend of its store.
// docs/decisions/0029-validate-optimistic-transactions-against-the-wal.md,
// docs/decisions/0031-treat-records-with-an-expired-ttl-as-tombstones.md
#pragma once

#include <kvilt/detail/backend/operations.hpp>
#include <kvilt/detail/backend/sequence_mode.hpp>
#include <kvilt/detail/backend/work_timer.hpp>
#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/detail/core/process/brief_scan.hpp>
#include <kvilt/detail/txn/read_cache.hpp>
#include <kvilt/detail/txn/transaction_scan.hpp>
#include <kvilt/detail/txn/write_set.hpp>

#include <algorithm>
#include <optional>
#include <span>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail {

// Times one attempt of a transaction. It does nothing unless the store has a monitor; see <kvilt/monitoring.hpp>.
template <class Store>
struct TransactionMonitor {
    using Unmonitored = Store; // the backend that the transaction reads from and commits to

    explicit TransactionMonitor(Store&) noexcept {}
    static Store& unmonitored(Store& store) noexcept { return store; }
    static Result<bool> reported(Result<bool> committed) { return committed; }
};

// Reads from the transaction's own writes and from a snapshot, which is taken on the first read. All writes are
// buffered until try_commit(), which syncs if any of them asked for it. Not thread-safe, and must be destroyed
// before `Store`, the store's backend.
//
// With TTLs, time stands still inside the transaction. A value that it has read or written stays visible until the end,
// so a row and its index entries never disagree. If a value that it has read expires before the commit, the transaction
// is retried as if another writer had erased that value.
template <class Store>
class TransactionBackend {
    using Monitor = TransactionMonitor<Store>;
    using Base = typename Monitor::Unmonitored;
    static constexpr bool expires = Provides<Base, Trait::deadlines>;
    static constexpr bool sharded = Provides<Base, Capability::sharded>;
    static constexpr bool ordered = Provides<Base, Capability::ordered_keys>;
    static constexpr bool remote = Provides<Base, Trait::remote>;
    static constexpr bool replicated = Provides<Base, Capability::replicated> && !remote;
    using Cache = std::conditional_t<remote, ReadCache<Base>, std::conditional_t<replicated, LastRead, NoReadCache>>;

public:
    // A read point consists of the transaction's snapshot, which never changes, and the writes that the transaction had
    // made by the time the read point was taken.
    using ReadPoint = WriteSet::Reader;
    using ScanCursor = TransactionScan<Base, typename Base::ScanCursor, false>;
    using ShardCursor = TransactionScan<Base, ShardCursorOf<Base>, true>;
    // A consistency level or a context would have to apply to the whole commit.
    using PutOptions =
        std::conditional_t<Provides<Base, Capability::replicated>, ExpiringWriteOptions, typename Base::PutOptions>;
    using EraseOptions = WriteOptions;
    using WriteResult = Result<void>;
    static constexpr Capabilities provides =
        (Base::provides - Capabilities{Capability::syncs, Capability::sstables, Trait::embedded, Trait::files,
                                       Capability::checkpoints, Capability::transactions, Trait::multi_get,
                                       Trait::consistency_levels, Capability::range_erase, Capability::replicated}) |
        Capabilities{Trait::in_transaction} | Capabilities{Capability::range_erase}.when(ordered) |
        Capabilities{Trait::multi_get}.when(remote);

    explicit TransactionBackend(Store& store) : monitor_(store), store_(&store), commit_(Monitor::unmonitored(store)) {
        static_assert(TransactionOf<TransactionBackend, Store>);
    }
    TransactionBackend(const TransactionBackend&) = delete;
    TransactionBackend& operator=(const TransactionBackend&) = delete;

    const void* store() const noexcept { return store_; }
    // Calls through this backend bypass the transaction.
    Base& outside() const noexcept { return commit_.backend(); }
    SequenceMode& sequence_mode() noexcept { return sequence_mode_; }

    // Commits the buffered writes and returns true, unless the read set has changed or a schema check no longer holds.
    // No other call may follow.
    Result<bool> try_commit(const WriteOptions& options) {
        return monitor_.reported(commit_writes({.sync = options.sync || syncs_}));
    }

    // See engine::OptimisticCommit. Only a call before the first read rules out conflicts.
    void hold_back_writers(LeaseClock::duration expected) { commit_.hold_back_writers(expected); }

    // Lets an upgrade commit although rows that it has read have expired, because in a table of sessions some always
    // have. Must directly precede try_commit().
    void ignore_expiry() {
        if (std::exchange(read_until_, no_deadline) == no_deadline) return;
        if constexpr (remote) { // a server takes expiry for a change, but nobody else can write these rows
            const engine::ReadSet all = std::exchange(reads_, {});
            for (const Bytes key : all.keys())
                if (!is_row_key(key) || is_in_catalogue(key)) reads_.add(key);
            for (const auto& [place, ranges] : all.ranges())
                for (const Range& range : ranges)
                    if (place.rows == KeySpace::user || !is_row_key(range.from)) reads_.add_range(place, range);
        } else { // another writer may have claimed the unique key of an expired row
            for (WriteSet::Number key = 0; key < writes_.size(); ++key)
                if (writes_.visible(key, writes_.last())->kind() != RecordKind::put) reads_.add(writes_.key(key));
        }
    }

    // Fails if the snapshot is lost, in which case the transaction cannot commit.
    Result<void> check_snapshot() const
        requires remote
    {
        return commit_.check_snapshot();
    }

    // Runs `work`, which uses outside(). Behind a connection pooler, the transaction gives up its snapshot meanwhile,
    // so that it needs only one connection. Fails with Errc::conflict if its reads have changed by then.
    Result<void> run_outside(FunctionRef<Result<void>()> work)
        requires remote
    {
        KVILT_TRY(check_snapshot());
        if (!commit_.release_snapshot()) return work();
        cache_ = {};
        Result<void> done = work();
        KVILT_TRY(commit_.renew_snapshot(reads_, read_until_));
        return done;
    }

    // ---- writing

    template <class Options = PutOptions, std::same_as<SchemaCheck>... SchemaChecks>
    Result<void> write(Bytes key, std::optional<Bytes> value, Always, const Options& options,
                       const SchemaChecks&... schema_checks) {
        KVILT_TRY(require(schema_checks...));
        if (options.sync) KVILT_TRY(sync_at_commit());
        KVILT_TRY(check_sizes(key.size(), value.value_or(Bytes()).size()));
        KVILT_TRY_ASSIGN(deadline, deadline_in(options));
        writes_.write(key, value, deadline.value_or(no_deadline));
        return {};
    }
    template <class Options = PutOptions, std::same_as<SchemaCheck>... SchemaChecks>
    Result<bool> write(Bytes key, std::optional<Bytes> desired, const Equals& condition, const Options& options,
                       const SchemaChecks&... schema_checks) {
        KVILT_TRY(require(schema_checks...));
        if (options.sync) KVILT_TRY(sync_at_commit());
        KVILT_TRY(check_sizes(key.size(), desired.value_or(Bytes()).size()));
        KVILT_TRY_ASSIGN(deadline, deadline_in(options));
        if constexpr (replicated)
            if (const auto known = cache_.deadline_of(key, condition.value);
                known && writes_.find(key, writes_.last()) == nullptr) {
                writes_.write(key, desired, deadline.value_or(*known));
                return true;
            }
        if (is_remote_sequence(key)) reads_.add(key);
        Comparison found{condition.value};
        KVILT_TRY(found.read(*this, key));
        if (found.equal) writes_.write(key, desired, deadline.value_or(found.deadline));
        return found.equal;
    }

    Result<void> commit(const Batch& batch, Always, const WriteOptions& options) {
        if (options.sync) KVILT_TRY(sync_at_commit());
        for (const auto& schema_check : batch.schema_checks()) schema_checks_.require(*schema_check);
        if constexpr (remote) { // before the commit, so that a table can react: see Collection::must_retry()
            Result<void> fits;
            batch.for_each([&](const LogRecord& record) {
                if (fits && record.kind() != RecordKind::range_tombstone) fits = commit_.check_key(record.key());
            });
            KVILT_TRY(fits);
        }
        return writes_.apply(batch);
    }
    Result<bool> commit(const Batch& batch, const AllEqual& condition, const WriteOptions& options) {
        KVILT_TRY_ASSIGN(same, detail::all_equal(*this, condition));
        if constexpr (remote)
            for (const ExpectedValue& expected : condition.values)
                if (same && is_remote_sequence(expected.key)) reads_.add(expected.key);
        if (same) KVILT_TRY(commit(batch, Always(), options));
        return same;
    }

    // These two functions scan the ranges and erase each key that they find, so the ranges become part of the read set.
    Result<void> erase_ranges(const Batch& ranges, const WriteOptions& options)
        requires ordered
    {
        for (std::size_t shard = 0; shard < detail::shard_count(*this); ++shard)
            KVILT_TRY(erase_ranges_in_shard(shard, ranges, options));
        return {};
    }
    Result<void> erase_ranges_in_shard(std::size_t shard, const Batch& ranges, const WriteOptions& options)
        requires ordered
    {
        KVILT_TRY(ranges.check());
        if (options.sync) KVILT_TRY(sync_at_commit());
        for (const auto& schema_check : ranges.schema_checks()) schema_checks_.require(*schema_check);
        Result<void> erased;
        ranges.for_each([&](const LogRecord& record) {
            Range range{std::string(record.key())};
            if (!record.value().empty()) range.to.emplace(record.value());
            if (erased) erased = erase_each(shard, std::move(range));
        });
        return erased;
    }

    // ---- reading

    ReadPoint take_snapshot() const { return ReadPoint(writes_); }
    void release_snapshot(const ReadPoint&) const noexcept {}

    // Reads the transaction's own write if there is one, and the snapshot otherwise. `use` must not write the same key.
    template <class Use>
    Result<bool> read(Bytes key, ReadAt<ReadPoint> at, Use&& use) const {
        if (const auto* const own = writes_.find(key, at.snapshot != nullptr ? at.snapshot->at() : writes_.last())) {
            const bool is_present = own->kind() == RecordKind::put;
            if (is_present) use(Record{.key = key, .cell = own->cell()});
            return is_present;
        }
        if constexpr (remote)
            if (is_remote_sequence(key) || BriefScan::is_running())
                return cache_.read(commit_.backend(), key, {&commit_.snapshot()}, use);
        reads_.add(key);
        const auto note_and_use = [&](const Record& record) {
            if constexpr (expires) read_until_ = std::min(read_until_, DeadlineStamp::read(record.cell));
            if constexpr (replicated)
                cache_.assign(key, record.cell.value, expires ? DeadlineStamp::read(record.cell) : no_deadline);
            use(record);
        };
        if constexpr (remote)
            return cache_.read(commit_.backend(), key, {&commit_.snapshot()}, note_and_use);
        else
            return commit_.backend().read(key, {&commit_.snapshot()}, note_and_use);
    }

    template <class Use>
    Result<void> read_many(std::span<const Bytes> keys, ReadAt<ReadPoint> at, Use&& use) const
        requires remote
    {
        std::vector<Bytes> stored;
        for (const Bytes key : keys)
            if (writes_.find(key, at.snapshot != nullptr ? at.snapshot->at() : writes_.last()) == nullptr)
                stored.push_back(key);
        if (!stored.empty()) KVILT_TRY(cache_.fetch(commit_.backend(), stored, {&commit_.snapshot()}));
        return detail::read_one_by_one(*this, keys, at, use);
    }

    ScanCursor cursor(Range range, ReadAt<ReadPoint> at, KeySpace keys) const {
        return open_scan<ScanCursor>(at, {.rows = keys}, std::move(range));
    }

    std::size_t shard_count() const
        requires sharded
    {
        return commit_.backend().shard_count();
    }
    std::size_t shard_index(Bytes key) const
        requires sharded
    {
        if constexpr (Provides<Base, Trait::partition_commits>) reads_.add(key); // names the partition of a scan
        return commit_.backend().shard_index(key);
    }
    ShardCursor shard_cursor(std::size_t shard, Range range, ReadAt<ReadPoint> at) const
        requires sharded
    {
        return open_scan<ShardCursor>(at, {.shard = shard}, std::move(range));
    }

    // ---- TTL

    // Returns the deadline, or WriteSet::expired if the TTL has already elapsed. Deciding this here, once, ensures that
    // a row and all of its index entries are treated alike.
    Result<Deadline> deadline_of(const PutOptions& options)
        requires expires
    {
        KVILT_TRY_ASSIGN(deadline, commit_.backend().deadline_of(options));
        return deadline != no_deadline && deadline <= commit_.backend().now() ? WriteSet::expired : deadline;
    }

    Result<RemainingTtl> ttl(Bytes key, ReadAt<ReadPoint> at) const
        requires expires
    {
        RemainingTtl left;
        KVILT_TRY(read(key, at, [&](const Record& record) {
            left = commit_.backend().time_until(DeadlineStamp::read(record.cell));
        }));
        return left;
    }

private:
    // Such a key joins the read set only as the condition of a write, or else all inserts would conflict. Its value
    // only rises: see IdSequence.
    static bool is_remote_sequence(Bytes key) noexcept { return remote && key.starts_with(sequence_key_prefix); }

    Result<bool> commit_writes(const WriteOptions& options) {
        if constexpr (remote) KVILT_TRY(check_snapshot());
        if (writes_.empty()) { // a read-only transaction is serialized at its snapshot
            if constexpr (Provides<Base, Trait::partition_commits>) KVILT_TRY(commit_.check_read_only(reads_));
            if (options.sync) KVILT_TRY(commit_.backend().commit(Batch(), Always(), options));
            return true;
        }
        KVILT_TRY_ASSIGN(batch, writes_.take_batch());
        for (const auto& schema_check : schema_checks_.schema_checks()) batch.require(*schema_check);
        Result<bool> committed = commit_.commit(batch, reads_, options, read_until_);
        if (!committed.ok() && committed.error() == Errc::conflict && !batch.check_schemas()) return false;
        return committed;
    }

    Result<void> sync_at_commit() {
        if constexpr (!Provides<Base, Capability::durable>) return no_log_to_sync();
        syncs_ = true;
        return {};
    }

    // A write's schema check must hold both now and at commit time.
    Result<void> require(const SchemaCheck& schema_check) {
        KVILT_TRY(schema_check.check());
        schema_checks_.require(schema_check);
        return {};
    }
    static Result<void> require() noexcept { return {}; }

    // Closes the cursor before applying each batch, so that the write set can drop the versions being replaced.
    Result<void> erase_each(std::size_t shard, Range rest) {
        constexpr std::size_t batch_bytes = 256_KiB;
        for (;;) {
            Batch erased;
            {
                auto keys = detail::shard_cursor(*this, shard, rest);
                while (erased.bytes().size() < batch_bytes && keys.next()) {
                    rest.from = keys.key();
                    erased.add({.key = rest.from, .cell = {.kind = RecordKind::tombstone}});
                }
                KVILT_TRY(keys.status());
            }
            if (erased.empty()) return {};
            KVILT_TRY(writes_.apply(erased));
        }
    }

    // Returns nullopt if `options` does not set a TTL.
    template <class Options>
    Result<std::optional<Deadline>> deadline_in([[maybe_unused]] const Options& options) {
        if constexpr (TtlOptions<Options>)
            if (options.has_deadline()) {
                KVILT_TRY_ASSIGN(deadline, deadline_of(options));
                return std::optional(deadline);
            }
        return std::optional<Deadline>();
    }

    // Opens a scan that lowers read_until_ to the earliest deadline that it encounters.
    template <class Scan>
    Scan open_scan(ReadAt<ReadPoint> own, const engine::ReadSet::Place& place, Range range) const {
        typename Base::ReadPoint stored = commit_.snapshot();
        if constexpr (expires && sharded && !Provides<Base, Capability::replicated>)
            for (auto& shard : stored) shard.first_deadline = &read_until_;
        else if constexpr (expires)
            stored.first_deadline = &read_until_;
        engine::ReadSet* reads = &reads_;
        if constexpr (remote)
            if (BriefScan::is_running()) {
                stored.first_deadline = nullptr;
                reads = unvalidated_ ? &*unvalidated_ : &unvalidated_.emplace();
            }
        return Scan({&commit_.backend(), std::move(stored), &writes_,
                     own.snapshot != nullptr ? *own.snapshot : take_snapshot()},
                    *reads, place, std::move(range));
    }

    [[KVILT_NO_UNIQUE_ADDRESS]] Monitor monitor_;
    const Store* store_;
    // This field and the next four are mutable because reads update them.
    mutable typename Base::Committer commit_;
    mutable engine::ReadSet reads_{};
    mutable WriteSet writes_{};
    [[KVILT_NO_UNIQUE_ADDRESS]] mutable Cache cache_{};
    [[KVILT_NO_UNIQUE_ADDRESS]] mutable std::conditional_t<remote, std::optional<engine::ReadSet>, std::false_type>
        unvalidated_{};
    Batch schema_checks_{};                     // holds only schema checks, never records
    mutable Deadline read_until_ = no_deadline; // the earliest deadline of any value that was read
    SequenceMode sequence_mode_ = SequenceMode::undecided;
    bool syncs_ = false; // a write had the `sync` option
};

} // namespace kvilt::inline KVILT_ABI::detail
