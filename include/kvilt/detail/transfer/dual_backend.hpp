// The backend of DualStore, which writes to two stores during a live migration.
// docs/decisions/0041-migrate-between-live-stores-with-lock-free-dual-writes.md
#pragma once

#include <kvilt/detail/collections/schema/pause.hpp>
#include <kvilt/detail/core/running_transaction.hpp>
#include <kvilt/detail/transfer/copy_rows.hpp>

#include <algorithm>
#include <atomic>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

// Instantiated first, so that this message is the first compiler error.
template <class From, class To>
struct CanWriteToBoth {
    static_assert(StoreKeys<From>::can_be_found && StoreKeys<To>::can_be_found,
                  "kvilt: one of these stores can neither scan nor list its keys, so its contents cannot be copied. "
                  "Use memtable::Art.");
};

// A backend's cursor types, or void if its keys are unordered.
template <class B>
struct CursorsOf {
    using Scan = void;
    using Shard = void;
};
template <Provides<Capability::ordered_keys> B>
struct CursorsOf<B> {
    using Scan = typename B::ScanCursor;
    using Shard = detail::ShardCursorOf<B>;
};

// The dual-write protocol
//
// The first store is the source of truth, and serves all reads and maintenance calls. After each write to it, the
// writer propagates the key: it reads the key from the first store, writes that value to the second, and reads the
// first again. If the value has changed, it repeats. copy() backfills the existing keys in the same way. No lock is
// held across these steps, so several threads and processes can run the protocol at once.
//
// Invariants:
//   1. The last writer of a key in the second store afterwards finds the same value in the first. The stores therefore
//      converge, however the writes interleave.
//   2. A failure of the second store never fails the caller's write. The key is added to `missed_` and retried later.
//   3. A write with an unknown outcome, in either store, may still take effect later. Its key is added to `unsure_` and
//      is propagated again by finish(), after the program has stopped writing.
//   4. If a key may differ without being in either set (after an exception, or when a set is full), `lost_` is
//      incremented. finish() fails unless a complete copy() pass has started since the last increment.
//   5. After the cutover, writes and copy() fail, because they would overwrite newer data in the second store.
//   6. After a timeout, writers leave the second store alone for ten times as long, and only record their keys.
//
// Implements Backend: see docs/design/backend.md.
template <class From, class To>
class DualBackend {
    using First = BackendOf<From>;
    static constexpr const char* kind = "writes to both";

public:
    using ReadPoint = typename First::ReadPoint;
    using PutOptions = typename First::PutOptions;
    using EraseOptions = typename First::EraseOptions;
    using WriteResult = typename First::WriteResult;
    using ScanCursor = typename CursorsOf<First>::Scan;
    using ShardCursor = typename CursorsOf<First>::Shard;
    // The second store is updated one key at a time, so multi-key writes are not offered.
    static constexpr Capabilities provides =
        First::provides - Capabilities{Capability::batches,     Trait::conditional_batches,
                                       Capability::range_erase, Capability::transactions,
                                       Trait::embedded,         Trait::files,
                                       Trait::monitored,        Trait::type_erased,
                                       Trait::lists_keys,       Trait::pipelining,
                                       Trait::tagged_batches,   Trait::schema_guard,
                                       Trait::partition_commits} -
        Capabilities{Capability::threads_many}.when(!Has<To, Capability::threads_many>);

    static Result<std::unique_ptr<DualBackend>> open(From& from, To& to) {
        static_assert(Backend<DualBackend>);
        KVILT_TRY(detail::BackendAccess::check(from));
        KVILT_TRY(detail::BackendAccess::check(to));
        // Reject a type-erased remote store, because its maps would miss schema changes made by other processes.
        if constexpr (Provides<First, Trait::type_erased>)
            if (detail::actual_capabilities(detail::BackendAccess::backend(from)).has(Trait::remote))
                return failure(Errc::invalid_argument, "write to both",
                               "this Database wraps a remote store: pass the remote store itself as the first store");
        KVILT_TRY(collections::check_collections_fit<To>(from));
        CopyTarget<To> target(to);
        KVILT_TRY_ASSIGN(state, target.find_state(kind));
        if (!state) KVILT_TRY(target.write_state({.kind = kind}));
        return std::make_unique<DualBackend>(from, to);
    }
    DualBackend(From& from, To& to) : from_(from), to_(to), first_(detail::BackendAccess::backend(from)) {}

    Result<void> check() const { return detail::BackendAccess::check(from_); }

    // ---- writing

    template <class Condition, class Options = PutOptions, std::same_as<detail::SchemaCheck>... SchemaChecks>
    std::conditional_t<std::same_as<Condition, Always>, WriteResult, Result<bool>>
    write(Bytes key, std::optional<Bytes> value, const Condition& condition, const Options& options,
          const SchemaChecks&... schema_checks) {
        KVILT_TRY(refuse_if_finished());
        Unfinished unfinished{&lost_};
        auto written = first_.write(key, value, condition, options, schema_checks...);
        bool changed = written.ok();
        if constexpr (!std::same_as<Condition, Always>) changed = changed && *written;
        // A key that the first store refuses could never be propagated, and would block finish().
        const bool unsure =
            !written.ok() && written.error() != Errc::unavailable && written.error() != Errc::invalid_argument;
        if (changed || unsure) propagate_or_record(key, unsure);
        unfinished.lost = nullptr;
        return written;
    }

    // ---- forwarded to the first store

    template <class Use>
    Result<bool> read(Bytes key, ReadAt<ReadPoint> at, Use&& use) const {
        const detail::RunningCallback running(detail::identity_of(first_)); // `use` must not close the first store
        return first_.read(key, at, std::forward<Use>(use));
    }
    template <class Use>
    Result<void> read_many(std::span<const Bytes> keys, ReadAt<ReadPoint> at, Use&& use) const {
        const detail::RunningCallback running(detail::identity_of(first_));
        return first_.read_many(keys, at, std::forward<Use>(use));
    }
    template <class Use, class... See>
    Result<std::string> read_siblings(Bytes key, ReadAt<ReadPoint> at, Use&& use, See... see) const {
        return first_.read_siblings(key, at, std::forward<Use>(use), see...);
    }
    Result<std::string> read_unmerged(Bytes key, std::vector<std::string>& values) const {
        return first_.read_unmerged(key, values);
    }
    auto prepare_metadata_write(Bytes key) { return first_.prepare_metadata_write(key); }
    static constexpr bool offers(ConsistencyLevel level) noexcept { return First::offers(level); }
    Result<RemainingTtl> ttl(Bytes key, ReadAt<ReadPoint> at) const { return first_.ttl(key, at); }
    const auto& ttl_state() const { return first_.ttl_state(); }
    Result<Deadline> deadline_of(const PutOptions& options) { return first_.deadline_of(options); }
    ReadPoint take_snapshot() const { return first_.take_snapshot(); }
    void release_snapshot(const ReadPoint& at) const noexcept { first_.release_snapshot(at); }
    ScanCursor cursor(Range range, ReadAt<ReadPoint> at, KeySpace keys) const {
        return first_.cursor(std::move(range), at, keys);
    }
    ShardCursor shard_cursor(std::size_t shard, Range range, ReadAt<ReadPoint> at) const {
        return first_.shard_cursor(shard, std::move(range), at);
    }
    std::size_t shard_count() const { return first_.shard_count(); }
    std::size_t shard_index(Bytes key) const { return first_.shard_index(key); }
    Result<void> sync() { return first_.sync(); }
    Result<void> flush() { return first_.flush(); }
    Result<void> checkpoint(const std::string& directory) { return first_.checkpoint(directory); }
    std::shared_ptr<void>& collections_in_use() noexcept { return first_.collections_in_use(); }

    // ---- migration

    // Copies all keys to the second store. If the previous call finished its pass and failed only while retrying missed
    // keys, this call just retries those keys. Otherwise it makes a full pass, because other processes may have missed
    // keys that we do not know about.
    Result<CopyProgress> copy(const CopyOptions& options) {
        const detail::RunningCallback in_first(
            detail::identity_of(detail::BackendAccess::backend(from_))); // for options.on_progress
        const detail::RunningCallback in_second(detail::identity_of(detail::BackendAccess::backend(to_)));
        KVILT_TRY(CopyTarget<To>(to_).check_unfinished());
        paused_until_us_.store(0);
        const std::uint64_t lost = lost_.load();
        if (copied_ != lost || !std::exchange(resumes_, false)) {
            copied_.reset();
            progress_ = {};
            KVILT_TRY(collections::prepare_source(from_));
            KVILT_TRY(for_each_chunk(from_, options, [this](auto& keys) { return propagate_batch(keys); }));
            KVILT_TRY(collections::verify_copied(from_));
            // An earlier attempt may have copied keys that the first store no longer has.
            KVILT_TRY(CopyTarget<To>(to_).read_barrier());
            KVILT_TRY(for_each_chunk(to_, options, [this](auto& keys) { return erase_absent(keys); }));
            copied_ = lost;
        }
        resumes_ = true;
        KVILT_TRY(retry_keys(missed_));
        resumes_ = false;
        return progress_;
    }

    Result<void> finish() {
        if (copied_ != lost_.load())
            return failure(Errc::invalid_argument, "finish move",
                           "the new store may be incomplete: call copy() until it succeeds");
        if (missed() != 0) KVILT_TRY(CopyTarget<To>(to_).check_unfinished());
        KVILT_TRY(retry_keys(missed_));
        KVILT_TRY(retry_keys(unsure_));
        CopyState state{.kind = kind, .complete = true};
        return CopyTarget<To>(to_).finish(state);
    }

    std::size_t missed() const {
        const std::lock_guard lock(mutex_);
        return missed_.size() + unsure_.size();
    }

private:
    static constexpr std::size_t missed_max = 1'000'000;

    // Increments `lost_` if an exception interrupts a write (invariant 4).
    struct Unfinished {
        std::atomic<std::uint64_t>* lost;
        ~Unfinished() {
            if (lost != nullptr) lost->fetch_add(1);
        }
    };

    // Implements invariant 6.
    template <class Call>
    Result<void> unless_paused(Call call) {
        constexpr std::uint64_t timeout_min_us = 250'000;
        const std::uint64_t begin_us = monotonic_us();
        if (begin_us < paused_until_us_.load())
            return failure(Errc::unavailable, "copy store", "a store is not answering");
        Result<void> done = call();
        if (done || (done.error() != Errc::unavailable && done.error() != Errc::outcome_unknown)) return done;
        const std::uint64_t took_us = monotonic_us() - begin_us;
        if (took_us >= timeout_min_us) paused_until_us_.store(begin_us + 11 * took_us);
        return done;
    }

    // Implements invariant 5, as far as invariant 2 allows.
    Result<void> refuse_if_finished() {
        Result<void> checked = unless_paused([&] { return CopyTarget<To>(to_).check_unfinished(); });
        return !checked && checked.error() == Errc::exists ? checked : Result<void>();
    }

    // Copies the key's current value to the second store. If that fails, or if `unsure` is set, remembers the key for a
    // later retry (invariants 2 and 3). `unsure` means that the outcome of the write to the first store is unknown.
    void propagate_or_record(Bytes key, bool unsure = false) {
        std::string copy(key);
        const Result<void> passed = unless_paused([&] { return propagate(copy); });
        if (passed && !unsure) return;
        // A write to the second store with an unknown outcome may also still take effect.
        unsure = unsure || passed.error() == Errc::outcome_unknown;
        const std::lock_guard lock(mutex_);
        std::set<std::string>& keys = unsure ? unsure_ : missed_;
        if (keys.size() < missed_max)
            keys.insert(std::move(copy));
        else
            lost_.fetch_add(1);
    }

    Result<void> propagate(const std::string& key) {
        const std::vector<std::string> keys{key};
        KVILT_TRY_ASSIGN(values, collections::read_current(from_, keys));
        for (;;) {
            Batch batch;
            OtherSiblings others;
            values[0].add_to(batch, others, key);
            KVILT_TRY(CopyTarget<To>(to_).write(batch, others));
            KVILT_TRY_ASSIGN(now, collections::read_current(from_, keys));
            if (now[0].equals(values[0])) return {};
            values = std::move(now);
        }
    }

    // The batched form of propagate_or_record(). Returns the size of the entries, and adds those that the second store
    // lacked to the progress. A replicated store gets the others too, because only one replica may have them.
    std::uint64_t propagate_batch(const std::vector<std::string>& keys) {
        const auto values = collections::read_current(from_, keys);
        const auto copies = collections::read_current(to_, keys);
        const bool rewrites =
            detail::actual_capabilities(detail::BackendAccess::backend(to_)).has(Capability::replicated);
        Result<void> written;
        Batch batch;
        OtherSiblings others;
        std::uint64_t all_bytes = 0;
        for (std::size_t n = 0; n < keys.size(); ++n) {
            const std::size_t bytes = keys[n].size() + (values && (*values)[n].value ? (*values)[n].value->size() : 0);
            const bool is_there = values && copies && (*copies)[n].value == (*values)[n].value;
            all_bytes += bytes;
            progress_.entries += !is_there;
            progress_.bytes += is_there ? 0 : bytes;
            if (is_there && !rewrites && !is_catalogue_key(keys[n]) && (*copies)[n].equals((*values)[n])) continue;
            if (values) (*values)[n].add_to(batch, others, keys[n]);
        }
        if (!batch.empty()) written = CopyTarget<To>(to_).write(batch, others);
        const bool unsure = !written && written.error() == Errc::outcome_unknown;
        const auto now = collections::read_current(from_, keys);
        for (std::size_t n = 0; n < keys.size(); ++n)
            if (!values || !written || !now || !(*now)[n].equals((*values)[n])) propagate_or_record(keys[n], unsure);
        return all_bytes;
    }
    std::uint64_t erase_absent(const std::vector<std::string>& keys) {
        const auto values = collections::read_current(from_, keys);
        for (std::size_t n = 0; n < keys.size(); ++n)
            if (!values || !(*values)[n].value) propagate_or_record(keys[n]);
        return 0;
    }

    // Calls act(keys) for all keys of a store, in chunks whose values total about options.memory_bytes_max bytes.
    //
    // Without a snapshot, the pass also meets the keys that writers have since added to both stores. It must overtake
    // them even if on_progress sleeps, so chunks with little to copy are reported at geometrically growing intervals.
    template <class S, class Act>
    Result<void> for_each_chunk(S& store, const CopyOptions& options, Act act) {
        std::uint64_t chunks = 0;
        std::uint64_t due = 0;
        std::uint64_t reported = progress_.entries;
        const auto act_on_keys = [&](const std::vector<std::string>& keys) -> Result<std::uint64_t> {
            KVILT_TRY(refuse_if_finished());
            if (monotonic_us() < paused_until_us_.load()) { // a second failure ends the pass
                KVILT_TRY(CopyTarget<To>(to_).check_unfinished());
                paused_until_us_.store(0);
            }
            const std::uint64_t bytes = act(keys);
            if (++chunks < due && progress_.entries - reported < keys.size()) return bytes;
            due = chunks + chunks / 8;
            reported = progress_.entries;
            if (options.on_progress) options.on_progress(progress_);
            return bytes;
        };
        return collections::for_each_chunk(store, options.memory_bytes_max, act_on_keys);
    }

    // Propagates the recorded keys again. Stops at the first failure and returns its error.
    Result<void> retry_keys(std::set<std::string>& keys) {
        std::unique_lock lock(mutex_);
        while (!keys.empty()) {
            auto key = keys.extract(keys.begin());
            lock.unlock();
            Unfinished unfinished{&lost_};
            const Result<void> passed = propagate(key.value());
            unfinished.lost = nullptr;
            lock.lock();
            if (passed) continue;
            keys.insert(std::move(key));
            return passed;
        }
        return {};
    }

    From& from_;
    To& to_;
    First& first_;
    CopyProgress progress_{};
    std::atomic<std::uint64_t> paused_until_us_{0};
    mutable std::mutex mutex_{};
    // Keys that may differ between the stores (invariants 2 and 3). Guarded by mutex_.
    std::set<std::string> missed_{};
    std::set<std::string> unsure_{};
    std::atomic<std::uint64_t> lost_{0};    // see invariant 4
    std::optional<std::uint64_t> copied_{}; // the value of lost_ when the last complete pass started
    bool resumes_ = false;                  // the last complete pass still has missed keys to retry
};

} // namespace kvilt::inline KVILT_ABI::detail::collections
