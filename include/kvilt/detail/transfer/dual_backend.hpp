// What a store that writes to two others forwards its calls to.
// docs/decisions/0041-two-stores-become-equal-without-locks.md
#pragma once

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

namespace kvilt::collections {

// Checked before all else, so that the compiler begins with the sentence.
template <class From, class To>
struct CanWriteToBoth {
    static_assert(
        StoreKeys<From>::can_be_found && StoreKeys<To>::can_be_found,
        "kvilt: one of these stores keeps its keys in no order and cannot list them, so nobody could copy what it has. "
        "Use memtable::Art.");
};

// The cursor types of a backend, which has none unless it keeps its keys in order.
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

// A Backend: see docs/design/backend.md. Reads and maintenance go to the first store.
//
// After each write to the first store, the writer gives the second one what the first then has, and looks whether that
// is still so; else it does it again. The copier treats all keys in the same way. So whoever writes a key to the second
// store last sees afterwards that the first one has the same, whatever others write meanwhile. Nobody waits for a lock,
// and several processes may do this.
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
    // The second store gets one key at a time, so there is no write of several keys.
    static constexpr Capabilities provides =
        First::provides - Capabilities{Capability::batches,        Capability::conditional_batches,
                                       Capability::range_erase,    Capability::transactions,
                                       Capability::embedded,       Capability::files,
                                       Capability::monitored,      Capability::type_erased,
                                       Capability::lists_keys,     Capability::pipelining,
                                       Capability::tagged_batches, Capability::schema_guard};

    static Result<std::unique_ptr<DualBackend>> open(From& from, To& to) {
        static_assert(Backend<DualBackend>);
        KVILT_TRY(detail::BackendAccess::check(from));
        KVILT_TRY(detail::BackendAccess::check(to));
        if constexpr (Provides<First, Capability::type_erased>) // maps would miss the schema changes of other processes
            if (detail::actual_capabilities(detail::BackendAccess::backend(from)).has(Capability::remote))
                return failure(Errc::invalid_argument, "write to both",
                               "this database hides a remote store: pass that store itself as the first one");
        CopyTarget<To> target(to);
        KVILT_TRY_ASSIGN(state, target.find_state(kind));
        if (!state) KVILT_TRY(target.write_state({.kind = kind}));
        return std::make_unique<DualBackend>(from, to);
    }
    DualBackend(From& from, To& to) : from_(from), to_(to), first_(detail::BackendAccess::backend(from)) {}

    Result<void> check() const { return detail::BackendAccess::check(from_); }

    // ---- writing

    template <class Condition, class Options = PutOptions, std::same_as<detail::Fence>... Fences>
    std::conditional_t<std::same_as<Condition, Always>, WriteResult, Result<bool>>
    write(Bytes key, std::optional<Bytes> value, const Condition& condition, const Options& options,
          const Fences&... fences) {
        Unfinished unfinished{&lost_};
        auto written = first_.write(key, value, condition, options, fences...);
        bool changed = written.has_value();
        if constexpr (!std::same_as<Condition, Always>) changed = changed && *written;
        const bool unsure = !written && written.error() != Errc::unavailable;
        if (changed || unsure) pass_on_or_note(key, unsure);
        unfinished.lost = nullptr;
        return written;
    }

    // ---- calls that are only forwarded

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
    static constexpr bool offers(ConsistencyLevel level) noexcept { return First::offers(level); }
    Result<RemainingTtl> ttl(Bytes key, ReadAt<ReadPoint> at) const { return first_.ttl(key, at); }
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
    void wait_for_checkpoint() { first_.wait_for_checkpoint(); }
    std::shared_ptr<void>& collections_in_use() noexcept { return first_.collections_in_use(); }

    // ---- moving

    // After an error it goes on with what was missed. Else it reads all keys again, also if some were missed since the
    // last call: other processes may have missed others.
    Result<CopyProgress> copy(const CopyOptions& options) {
        const detail::RunningCallback in_first(
            detail::identity_of(detail::BackendAccess::backend(from_))); // for options.on_progress
        const detail::RunningCallback in_second(detail::identity_of(detail::BackendAccess::backend(to_)));
        const std::uint64_t lost = lost_.load();
        if (copied_ != lost || !std::exchange(goes_on_, false)) {
            copied_.reset();
            progress_ = {};
            KVILT_TRY(verify_source(from_));
            KVILT_TRY(for_some(from_, options, [this](auto& keys) { equalize(keys); }));
            KVILT_TRY(verify_copied(from_));
            // What the first store no longer has, an earlier attempt may have copied.
            KVILT_TRY(for_some(to_, options, [this](auto& keys) { erase_absent(keys); }));
            copied_ = lost;
        }
        goes_on_ = true;
        KVILT_TRY(write_again(missed_));
        goes_on_ = false;
        return progress_;
    }

    Result<void> finish() {
        if (copied_ != lost_.load())
            return failure(Errc::invalid_argument, "finish move",
                           "the new store may lack something: call copy() until it succeeds");
        KVILT_TRY(write_again(missed_));
        KVILT_TRY(write_again(unsure_));
        CopyState state{.kind = kind, .complete = true};
        return CopyTarget<To>(to_).finish(state);
    }

    std::size_t missed() const {
        const std::lock_guard lock(mutex_);
        return missed_.size() + unsure_.size();
    }

private:
    static constexpr std::size_t missed_max = 1'000'000;

    // Whoever leaves a write by an exception may leave the stores different.
    struct Unfinished {
        std::atomic<std::uint64_t>* lost;
        ~Unfinished() {
            if (lost != nullptr) lost->fetch_add(1);
        }
    };

    // An error of the second store must not stop the program. `unsure`: the first one may still change.
    void pass_on_or_note(Bytes key, bool unsure = false) {
        std::string copy(key);
        const Result<void> passed = pass_on(copy);
        if (passed && !unsure) return;
        unsure = unsure || passed.error() == Errc::unknown; // or the second one
        const std::lock_guard lock(mutex_);
        std::set<std::string>& keys = unsure ? unsure_ : missed_;
        if (keys.size() < missed_max)
            keys.insert(std::move(copy));
        else
            lost_.fetch_add(1);
    }

    Result<void> pass_on(const std::string& key) {
        const std::vector<std::string> keys{key};
        KVILT_TRY_ASSIGN(values, read_present(from_, keys));
        for (;;) {
            Batch batch;
            values[0].add_to(batch, key);
            KVILT_TRY(CopyTarget<To>(to_).write(batch));
            KVILT_TRY_ASSIGN(now, read_present(from_, keys));
            if (now[0].equals(values[0])) return {};
            values = std::move(now);
        }
    }

    // The same for many keys, in fewer steps.
    void equalize(const std::vector<std::string>& keys) {
        const auto values = read_present(from_, keys);
        Result<void> written;
        Batch batch;
        for (std::size_t n = 0; values && n < keys.size(); ++n) {
            (*values)[n].add_to(batch, keys[n]);
            progress_.bytes += keys[n].size() + ((*values)[n].value ? (*values)[n].value->size() : 0);
        }
        progress_.entries += keys.size();
        if (values) written = CopyTarget<To>(to_).write(batch);
        const bool unsure = !written && written.error() == Errc::unknown;
        const auto now = read_present(from_, keys);
        for (std::size_t n = 0; n < keys.size(); ++n)
            if (!values || !written || !now || !(*now)[n].equals((*values)[n])) pass_on_or_note(keys[n], unsure);
    }
    void erase_absent(const std::vector<std::string>& keys) {
        const auto values = read_present(from_, keys);
        for (std::size_t n = 0; n < keys.size(); ++n)
            if (!values || !(*values)[n].value) pass_on_or_note(keys[n]);
    }

    // Calls act(keys) for all keys of a store, some at a time, whose values have about options.memory_bytes_max bytes.
    template <class S, class Act>
    Result<void> for_some(S& store, const CopyOptions& options, Act act) {
        constexpr std::size_t count_max = 256;
        std::size_t count = 16;
        std::vector<std::string> keys;
        const auto act_on_keys = [&] {
            const std::uint64_t before = progress_.bytes;
            act(keys);
            const auto bytes = static_cast<std::size_t>(progress_.bytes - before) + 1;
            count = std::clamp(keys.size() * options.memory_bytes_max / bytes, std::size_t{1}, count_max);
            keys.clear();
            if (options.on_progress) options.on_progress(progress_);
        };
        KVILT_TRY(StoreKeys<S>::visit(store, {}, [&](Bytes key) {
            if (key != copy_state_key) keys.emplace_back(key);
            if (keys.size() >= count) act_on_keys();
            return Visit::more;
        }));
        if (!keys.empty()) act_on_keys();
        return {};
    }

    // Errc: why the second store still does not take some key.
    Result<void> write_again(std::set<std::string>& keys) {
        std::unique_lock lock(mutex_);
        while (!keys.empty()) {
            auto key = keys.extract(keys.begin());
            lock.unlock();
            Unfinished unfinished{&lost_};
            const Result<void> passed = pass_on(key.value());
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
    mutable std::mutex mutex_{};
    // Guarded by mutex_: keys that the second store may have otherwise. A write to the others may still happen, so they
    // are written when the program has stopped.
    std::set<std::string> missed_{};
    std::set<std::string> unsure_{};
    std::atomic<std::uint64_t> lost_{0};    // how often a key may have differed without being in missed_
    std::optional<std::uint64_t> copied_{}; // lost_ when copy() has begun that has read all keys
    bool goes_on_ = false;                  // it could then not write some that were missed
};

} // namespace kvilt::collections
