// The backend for every server that has a kvilt::remote::ext::Driver.
// docs/decisions/0098-one-backend-for-all-drivers.md
#pragma once

#include <kvilt/conflict/expiring.hpp>
#include <kvilt/core/write_options.hpp>
#include <kvilt/detail/backend/operations.hpp>
#include <kvilt/detail/core/process/brief_scan.hpp>
#include <kvilt/detail/remote/driver/mutations.hpp>
#include <kvilt/detail/remote/driver/scan.hpp>
#include <kvilt/detail/txn/transaction_backend.hpp>

#include <algorithm>
#include <concepts>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::detail {

// Conditional commits
//
// Callers compare values, and regard an expired value as absent. A driver compares exactly what is stored. The first
// attempt at a commit therefore guesses what is stored: no entry for an absent key, and a likely deadline for a present
// one. If the driver rejects that, the keys are read. Unless a value really differs, the next attempt guards the
// versions that the read has found.
//
// Invariants:
//   1. A commit succeeds only through guards that imply the caller's condition.
//   2. A comparison fails, and a schema check breaks, only on the evidence of a read.
//   3. Every key and value is checked against the driver's limits before the driver sees any of them.
//   4. An entry that a commit takes for expired is in Guards::expired, so that the driver makes that final. A late
//      commit, or one from a client whose clock is behind, then finds the entry gone.
//
// A kvilt::ext::Backend: see docs/design/backend.md. Thread-safe.
template <class D>
class DriverBackend {
public:
    using ReadPoint = DriverReadPoint<D>;
    using PutOptions = ExpiringWriteOptions;
    using EraseOptions = WriteOptions;
    using WriteResult = Result<void>;
    using ScanCursor = DriverScan<D>;
    using Transaction = detail::TransactionBackend<DriverBackend>;
    class Committer;
    static constexpr Capabilities provides = Capabilities{Capability::ordered_keys,
                                                          Capability::scans,
                                                          Capability::snapshots,
                                                          Trait::total_order,
                                                          Capability::threads_many,
                                                          Capability::linearizable,
                                                          Capability::reads_see_writes,
                                                          Trait::survives_process,
                                                          Capability::durable,
                                                          Capability::syncs,
                                                          Capability::expires,
                                                          Trait::deadlines,
                                                          Capability::conditional_writes,
                                                          Trait::schema_checks,
                                                          Capability::batches,
                                                          Trait::conditional_batches,
                                                          Capability::range_erase,
                                                          Trait::multi_get,
                                                          Capability::transactions,
                                                          Trait::remote} |
                                             Capabilities{Trait::consistency_levels}.when(ReadsStale<D>);

    static Result<std::unique_ptr<DriverBackend>> open(const typename D::Options& options) {
        KVILT_TRY_ASSIGN(driver, D::open(options));
        auto backend = std::make_unique<DriverBackend>(*driver);
        backend->owned_ = std::move(driver);
        return backend;
    }
    explicit DriverBackend(D& driver) : driver_(driver), mutations_(D::name, driver.limits()) {}

    // ---- writing

    template <class Options = PutOptions, std::same_as<detail::SchemaCheck>... SchemaChecks>
    Result<void> write(Bytes key, std::optional<Bytes> value, Always, const Options& options,
                       const SchemaChecks&... schema_checks) {
        KVILT_TRY_ASSIGN(writes, single(key, value, detail::as_put_options<PutOptions>(options)));
        return commit_checked(writes, schema_checks_of(schema_checks...));
    }
    template <class Options = PutOptions, std::same_as<detail::SchemaCheck>... SchemaChecks>
    Result<bool> write(Bytes key, std::optional<Bytes> desired, const Equals& expected, const Options& given,
                       const SchemaChecks&... schema_checks) {
        const PutOptions& options = detail::as_put_options<PutOptions>(given);
        KVILT_TRY_ASSIGN(writes, single(key, desired, options));
        const ExpectedValue values[]{{key, expected.value}};
        return commit_if({.values = values, .inherits_deadline = !options.has_deadline()},
                         schema_checks_of(schema_checks...), writes);
    }

    Result<void> commit(const Batch& batch, Always, const WriteOptions&) {
        KVILT_TRY_ASSIGN(writes, mutations_.of(batch, now()));
        return commit_checked(writes, batch);
    }

    Result<bool> commit(const Batch& batch, const AllEqual& condition, const WriteOptions&) {
        const Deadline time = now();
        KVILT_TRY_ASSIGN(writes, mutations_.of(batch, time));
        if (condition.first_deadline <= time) return false; // the first key has expired
        return commit_if({.values = condition.values, .first_deadline = condition.first_deadline}, batch, writes);
    }

    Result<void> erase_ranges(const Batch& ranges, const WriteOptions& options) {
        return commit(ranges, Always(), options);
    }

    // Erases the first entry in `range` that no other client is taking, if accept(const Record&) returns true. That may
    // be called again if the entry has changed. A result of false does not prove that the range is empty.
    template <class Accept>
    Result<bool> take_first(const Range& range, const detail::SchemaCheck& schema_check, Accept accept)
        requires requires(D& driver, typename D::Snapshot& at) { driver.claim_first(range, at); }
    {
        const detail::RunningCallback running(this);
        for (const Batch checked = schema_checks_of(schema_check);;) {
            typename D::Snapshot at;
            KVILT_TRY_ASSIGN(claimed, driver_.claim_first(range, at));
            if (claimed.empty()) return false;
            const Entry& entry = claimed.front();
            if (!accept(Record{.key = entry.key, .cell = {.value = entry.value}})) return false;
            KVILT_TRY_ASSIGN(is_taken, send({{guard_of(entry.key, entry)}}, checked, {{{entry.key}}}, &at));
            if (is_taken) return true;
            KVILT_TRY(read_rejected({}, checked));
        }
    }

    Result<Deadline> deadline_of(const PutOptions& options) const {
        return options.has_deadline() ? mutations_.storable(options.deadline(now())) : no_deadline;
    }

    // ---- reading

    Deadline now() const { return driver_.now(); }
    std::chrono::microseconds time_until(Deadline deadline) const { return kvilt::detail::ttl_until(deadline, now()); }

    static constexpr bool offers(ConsistencyLevel level) noexcept {
        return !ReadsStale<D> || (level != ConsistencyLevel::two && level != ConsistencyLevel::all);
    }

    template <class Use>
    Result<bool> read(Bytes key, ReadAt<ReadPoint> at, Use&& use) const {
        const detail::RunningCallback running(this);
        KVILT_TRY_ASSIGN(entries, fetch_visible({&key, 1}, at));
        if (entries.empty()) return false;
        const DeadlineStamp stamp(entries.front().deadline);
        use(Record{.key = key, .cell = {.stamp = stamp.bytes(), .value = entries.front().value}});
        return true;
    }

    template <class Use>
    Result<void> read_many(std::span<const Bytes> keys, ReadAt<ReadPoint> at, Use&& use) const {
        const detail::RunningCallback running(this);
        KVILT_TRY_ASSIGN(entries, fetch_visible(keys, at));
        for (std::size_t n = 0; n < keys.size(); ++n) {
            const Entry* const entry = find(entries, keys[n]);
            if (entry == nullptr) continue;
            const DeadlineStamp stamp(entry->deadline);
            use(n, Record{.key = keys[n], .cell = {.stamp = stamp.bytes(), .value = entry->value}});
        }
        return {};
    }

    // Scans are linearizable at every consistency level.
    ScanCursor cursor(const Range& range, ReadAt<ReadPoint> at, KeySpace keys) const {
        return ScanCursor(driver_, range, at.snapshot, keys, detail::BriefScan::is_running() ? &skipped_ : nullptr);
    }

    Result<RemainingTtl> ttl(Bytes key, ReadAt<ReadPoint> at) const {
        RemainingTtl left;
        KVILT_TRY(read(key, at, [&](const Record& record) {
            left = kvilt::detail::ttl_until(DeadlineStamp::read(record.cell),
                                            at.snapshot != nullptr ? *at.snapshot->shared->now : now());
        }));
        return left;
    }

    ReadPoint take_snapshot() const {
        ReadPoint at = ReadPoint::unpinned();
        const auto take = [&](typename D::Snapshot& snapshot) -> Result<std::vector<Entry>> {
            KVILT_TRY(driver_.snapshot(snapshot));
            return {};
        };
        if (const auto taken = at.pinning(driver_, take); !taken) at.shared->taken = std::unexpected(taken.error());
        at.pin_time(driver_);
        return at;
    }
    void release_snapshot(const ReadPoint&) const noexcept {} // the last copy of the read point does that

    // ---- maintenance

    D& driver() const noexcept { return driver_; }
    std::shared_ptr<void>& collections_in_use() noexcept { return collections_in_use_; }
    auto stats() const { return driver_.stats(); }
    Result<void> sync() const { return {}; }  // acknowledged writes are already durable
    Result<void> close() const { return {}; } // the driver's destructor closes the connections

private:
    struct Condition {
        std::span<const ExpectedValue> values{};
        std::optional<Deadline> first_deadline{}; // that the first key must have
        bool inherits_deadline = false;           // the only write takes the deadline of the value that it replaces
    };

    // Returns the entries in key order.
    Result<std::vector<Entry>> fetch(std::span<const Bytes> keys, ReadAt<ReadPoint> at) const {
        if (!offers(at.level))
            return failure(Errc::invalid_argument, "get",
                           std::string(D::name) + " reads from either one server or a quorum: use "
                                                  "ConsistencyLevel::one or ConsistencyLevel::quorum");
        for (const Bytes key : keys) KVILT_TRY(mutations_.check_key(key));
        if (at.snapshot != nullptr) KVILT_TRY(at.snapshot->shared->taken);
        if (keys.empty()) return {};
        if constexpr (ReadsStale<D>)
            if (at.level == ConsistencyLevel::one && at.snapshot == nullptr && keys.size() == 1)
                return driver_.get_stale(keys.front());
        const auto get = [&](typename D::Snapshot& snapshot) { return driver_.get_many(keys, &snapshot); };
        auto entries = at.snapshot != nullptr ? at.snapshot->pinning(driver_, get) : driver_.get_many(keys, nullptr);
        if (!entries && at.snapshot != nullptr) at.snapshot->note_failure(entries.error());
        if (entries) std::ranges::sort(*entries, {}, &Entry::key);
        return entries;
    }
    static const Entry* find(const std::vector<Entry>& entries, Bytes key) {
        const auto found = std::ranges::partition_point(entries, [&](const Entry& one) { return one.key < key; });
        return found != entries.end() && found->key == key ? &*found : nullptr;
    }
    // An entry that has expired while the reply was under way may have been renewed in time, so it is read again.
    Result<std::vector<Entry>> fetch_visible(std::span<const Bytes> keys, ReadAt<ReadPoint> at) const {
        const Deadline sent = at.snapshot == nullptr ? now() : 0;
        Result<std::vector<Entry>> entries = fetch(keys, at);
        const Deadline received = at.snapshot == nullptr ? now() : 0;
        if (entries && any_expires(*entries, sent, received)) entries = fetch(keys, at);
        const auto has_expired = [&](const Entry& one) {
            return at.snapshot != nullptr ? !at.snapshot->note(one) : one.deadline <= received;
        };
        if (entries) std::erase_if(*entries, has_expired);
        return entries;
    }

    Result<Mutations> single(Bytes key, std::optional<Bytes> value, const PutOptions& options) const {
        const Deadline time = options.has_deadline() ? now() : 0;
        const Deadline deadline = options.has_deadline() ? options.deadline(time) : no_deadline;
        KVILT_TRY_ASSIGN(write, mutations_.of(key, value, deadline, time));
        return Mutations{{write}};
    }
    template <class... SchemaChecks>
    static Batch schema_checks_of(const SchemaChecks&... schema_checks) {
        Batch checked;
        (checked.require(schema_checks), ...);
        return checked;
    }

    static KeyGuard guard_of(Bytes key, const Entry& entry) {
        return {key, KeyGuard::Wants::version, entry.version, {}, entry.deadline};
    }
    static KeyGuard guess(Bytes key, std::optional<Bytes> value, Deadline deadline) {
        if (!value) return {key};
        const Deadline likely = is_in_catalogue(key) ? no_deadline : deadline;
        return {.key = key, .wants = KeyGuard::Wants::value, .value = *value, .deadline = likely};
    }

    // Adds the guards of the schema checks.
    Result<bool> send(Guards guards, const Batch& checked, const Mutations& writes, typename D::Snapshot* at) {
        for (const auto& schema_check : checked.schema_checks())
            guards.keys.push_back(guess(schema_check->key, schema_check->value, no_deadline));
        std::ranges::sort(guards.keys, {}, &KeyGuard::key);
        const auto changes_catalogue = [](const Mutation& write) { return is_in_catalogue(write.key); };
        if (std::ranges::any_of(writes.keys, changes_catalogue)) KVILT_TRY(skipped_.make_final(driver_));
        return driver_.commit(guards, writes, at);
    }

    // After a rejected commit, reads `keys` and the keys of the schema checks. Fails with Errc::conflict if a schema
    // check is broken.
    Result<std::vector<Entry>> read_rejected(std::vector<Bytes> keys, const Batch& checked) const {
        for (const auto& schema_check : checked.schema_checks()) keys.push_back(schema_check->key);
        KVILT_TRY_ASSIGN(entries, fetch(keys, {}));
        for (const auto& schema_check : checked.schema_checks()) {
            const Entry* const entry = find(entries, schema_check->key);
            const bool holds =
                entry ? entry->value == schema_check->value && entry->deadline == no_deadline : !schema_check->value;
            if (!holds) schema_check->broken.store(true);
        }
        KVILT_TRY(checked.check_schemas());
        return entries;
    }

    Result<void> commit_checked(const Mutations& writes, const Batch& checked) {
        if (writes.keys.empty() && writes.erased_ranges.empty()) return {};
        KVILT_TRY_ASSIGN(committed, send({}, checked, writes, nullptr));
        if (committed) return {};
        KVILT_TRY(read_rejected({}, checked));
        return detail::SchemaCheck::stale();
    }

    Result<bool> commit_if(const Condition& condition, const Batch& checked, Mutations& writes) {
        Guards guards;
        std::vector<Bytes> keys;
        for (const auto& [key, value] : condition.values) {
            KVILT_TRY(mutations_.check_key(key));
            guards.keys.push_back(guess(key, value, condition.first_deadline.value_or(no_deadline)));
            keys.push_back(key);
        }
        for (bool is_guess = true;; is_guess = false) {
            Result<bool> committed = send(guards, checked, writes, nullptr);
            // A request that is too large with the expected values may fit with their versions.
            if (committed.ok() ? *committed : !is_guess || committed.error() != Errc::invalid_argument)
                return committed;
            KVILT_TRY_ASSIGN(entries, read_rejected(keys, checked));
            const Deadline time = now();
            if (!matches(condition, entries, time, writes)) return false;
            for (KeyGuard& guard : guards.keys) {
                const Entry* const entry = find(entries, guard.key);
                guard = entry ? guard_of(guard.key, *entry) : KeyGuard{guard.key};
            }
            guards.expired = deadlines_in(guards, time);
        }
    }

    // Returns whether the condition holds for `entries`, and passes on an inherited deadline.
    bool matches(const Condition& condition, const std::vector<Entry>& entries, Deadline time,
                 Mutations& writes) const {
        for (const ExpectedValue& expected : condition.values) {
            const Entry* const entry = find(entries, expected.key);
            const bool is_present = entry != nullptr && entry->deadline > time;
            if (is_present ? entry->value != expected.value : expected.value.has_value()) return false;
            if (!is_present || &expected != &condition.values.front()) continue;
            if (condition.first_deadline.value_or(entry->deadline) != entry->deadline) return false;
            if (!condition.inherits_deadline) continue;
            writes.keys.front().deadline = entry->deadline;
            writes.keys.front().keeps_deadline = true;
        }
        return true;
    }

    std::unique_ptr<D> owned_{}; // null while a driver uses a backend on itself
    D& driver_;
    MutationBuilder mutations_;
    mutable SkippedDeadlines skipped_{};
    std::shared_ptr<void> collections_in_use_{};
};

// An optional part of ext::Driver.
template <class D>
concept MayShareConnections = requires(const D& driver) {
    { driver.shares_connections() } -> std::same_as<bool>;
};

// All reads of a transaction use the snapshot that its first read pins. The commit guards the version of every entry
// that it has read. Not thread-safe. Must be destroyed before the backend.
template <class D>
class DriverBackend<D>::Committer {
public:
    explicit Committer(DriverBackend& backend) : backend_(backend) {}
    Committer(const Committer&) = delete;
    Committer& operator=(const Committer&) = delete;

    DriverBackend& backend() const noexcept { return backend_; }

    const ReadPoint& snapshot() {
        if (at_.shared == nullptr) at_ = ReadPoint::unpinned();
        at_.seen = &seen_;
        return at_;
    }

    Result<void> check_snapshot() const { return at_.shared != nullptr ? at_.shared->taken : Result<void>(); }

    // Gives the snapshot's connection back to a pooler, unless a cursor needs it. If this returns true, the next call
    // must be renew_snapshot().
    bool release_snapshot() {
        [[maybe_unused]] constexpr std::size_t releases_max = 64; // because each renewal repeats all reads
        if constexpr (MayShareConnections<D>)
            if (backend_.driver_.shares_connections() && at_.shared.use_count() == 1 && at_.shared->now &&
                at_.shared->taken && ++releases_ <= releases_max) {
                at_.shared = ReadPoint::unpinned().shared;
                at_.shared->taken = outdated(); // in case an exception prevents the renewal
                return true;
            }
        return false;
    }

    // Repeats `reads` in a new snapshot. If any result differs, the snapshot is lost with Errc::conflict.
    Result<void> renew_snapshot(engine::ReadSet& reads, Deadline read_until) {
        const Guards before = guards_of(reads);
        SeenVersions previous; // owns the keys of `before`
        previous.swap(seen_);
        ReadPoint fresh = at_;
        fresh.shared = ReadPoint::unpinned().shared;
        if (Result<void> read = read_again(before, fresh); !read) return at_.shared->taken = std::move(read);
        const Guards after = guards_of(reads);
        bool is_same = read_until > backend_.now() && agree(before.keys, after.keys);
        for (std::size_t n = 0; n < before.ranges.size(); ++n)
            is_same = is_same && agree(before.ranges[n].entries, after.ranges[n].entries);
        if (is_same) at_ = std::move(fresh);
        return check_snapshot();
    }

    // Other clients cannot be blocked, so every attempt is optimistic. Only an upgrade expects to take any time.
    void hold_back_writers(detail::LeaseClock::duration expected) {
        if (expected == detail::LeaseClock::duration::max()) snapshot().shared->may_idle = true;
    }

    Result<void> check_key(Bytes key) const { return backend_.mutations_.check_key(key); }

    // Applies the batch and returns true, unless anything in `reads` has changed since the snapshot. `read_until` is
    // the earliest deadline of any value that was read.
    Result<bool> commit(const Batch& batch, engine::ReadSet& reads, const WriteOptions&, Deadline read_until) {
        const Deadline now = backend_.now();
        KVILT_TRY_ASSIGN(writes, backend_.mutations_.of(batch, now));
        if (read_until <= now) return false;
        Result<bool> committed =
            backend_.send(guards_of(reads), batch, writes, at_.shared != nullptr ? &*at_.shared->snapshot : nullptr);
        if (!committed.value_or(true)) KVILT_TRY(backend_.read_rejected({}, batch));
        return committed;
    }

private:
    static KeyGuard unchanged(SeenVersions::const_iterator seen) {
        return {seen->first, KeyGuard::Wants::version, seen->second.first, {}, seen->second.second};
    }

    Guards guards_of(engine::ReadSet& reads) const {
        reads.sort();
        Guards guards;
        for (const Bytes key : reads.keys())
            if (const auto seen = seen_.find(key); seen != seen_.end())
                guards.keys.push_back(unchanged(seen));
            else if (backend_.mutations_.check_key(key)) // otherwise the read was refused
                guards.keys.push_back({key});
        for (const auto& [place, ranges] : reads.ranges())
            for (const Range& range : ranges)
                for (Range& part : parts_of(range, place.rows)) {
                    RangeGuard& guard = guards.ranges.emplace_back(RangeGuard{std::move(part)});
                    for (auto seen = seen_.lower_bound(guard.range.from);
                         seen != seen_.end() && guard.range.before_end(seen->first); ++seen)
                        guard.entries.push_back(unchanged(seen));
                }
        if (!seen_.empty()) guards.expired = deadlines_in(guards, at_.shared->expired_until);
        return guards;
    }

    Result<void> read_again(const Guards& guards, const ReadPoint& at) const {
        std::vector<Bytes> keys;
        for (const KeyGuard& guard : guards.keys) keys.push_back(guard.key);
        KVILT_TRY(backend_.read_many(keys, {&at}, [](std::size_t, const Record&) {}));
        for (const RangeGuard& guard : guards.ranges) {
            ScanCursor entries = backend_.cursor(guard.range, {&at}, KeySpace::all);
            while (entries.next()) continue;
            KVILT_TRY(entries.status());
        }
        return {};
    }

    static bool agree(const std::vector<KeyGuard>& before, const std::vector<KeyGuard>& after) {
        return std::ranges::equal(before, after, [](const KeyGuard& a, const KeyGuard& b) {
            return a.key == b.key && a.wants == b.wants && a.version == b.version;
        });
    }

    static std::unexpected<Error> outdated() {
        return failure(Errc::conflict, "use transaction",
                       "the data that the transaction read has since changed: begin a new transaction");
    }

    DriverBackend& backend_;
    ReadPoint at_{};
    SeenVersions seen_{};
    std::size_t releases_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::remote::detail
