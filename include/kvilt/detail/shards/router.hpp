// A sharded store: several engines in one process, each with its own directory. Calls go straight to the engine that
// owns the key.
// docs/policies/partition.md
#pragma once

#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/detail/engine/engine.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/detail/shards/batch_writer.hpp>
#include <kvilt/detail/shards/concatenated_scan.hpp>
#include <kvilt/detail/shards/merged_scan.hpp>
#include <kvilt/detail/shards/shard_opener.hpp>
#include <kvilt/detail/shards/shard_reserves.hpp>
#include <kvilt/partition/concept.hpp>

#include <algorithm>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::shards {

// Implements the Backend concept (docs/design/backend.md).
//
// Each node of the partition policy has one engine, which is called a shard both here and on disk. The router is
// thread-safe under threads::Many, and writes to different shards run in parallel. BatchWriter handles batches that
// span several shards.
template <class P, PartitionPolicy Partition>
class Router final : private engine::ShardGroup {
    static constexpr bool expires = P::expires; // if so, all shards share one clock

public:
    using Policies = P;
    using Engine = engine::Engine<P>;
    using ReadPoint = std::vector<typename engine::SnapshotsOf<P>::Mark>; // one per shard
    using Map = typename Partition::Map;
    using ScanCursor = std::conditional_t<scatters<Partition>, MergedScan<P>, ConcatenatedScan<P>>;
    using StoreDirectory = engine::StoreDirectoryOf<P>;
    using PutOptions = BasicWriteOptions<P::expires, false>;
    using EraseOptions = WriteOptions;
    using WriteResult = Result<void>;
    using ShardCursor = engine::Scan<P>;
    using Transaction = detail::TransactionBackend<Router>;
    using Committer = engine::OptimisticCommit<Router>;
    static constexpr Capabilities provides =
        P::provides | Partition::provides | Capability::sharded |
        Capabilities{Capability::scans}.when(P::ordered && scans_across_shards<Partition>);

    static Result<std::unique_ptr<Router>> open(engine::EngineOptions<P> options,
                                                const typename Partition::Options& partition)
        requires(!P::on_disk)
    {
        if constexpr (expires) engine::Expiry<P>::add_clock(options);
        Map map(partition, 1);
        std::vector<std::unique_ptr<Engine>> shards;
        for (std::size_t shard = 0; shard < map.nodes().size(); ++shard) {
            KVILT_TRY_ASSIGN(state, engine::open_in_memory<P>(engine::options_per_shard(options, map.nodes().size())));
            shards.push_back(std::make_unique<Engine>(std::move(state)));
        }
        return start(std::move(map), std::move(shards), StoreDirectory{});
    }

    static Result<std::unique_ptr<Router>> open(engine::EngineOptions<P> options,
                                                const typename Partition::Options& partition,
                                                const std::string& directory, const Environment& environment)
        requires P::on_disk
    {
        if constexpr (expires) engine::Expiry<P>::add_clock(options, environment);
        Map map(partition, 1);
        ShardOpener<P> opening(std::move(options), directory, environment);
        KVILT_TRY_ASSIGN(shards, opening.open(map.nodes()));
        return start(std::move(map), std::move(shards), opening.take_disk());
    }

    Router(Map map, std::vector<std::unique_ptr<Engine>> shards, StoreDirectory disk)
        : disk_(std::move(disk)), map_(std::move(map)), shards_(std::move(shards)) {
        for (auto& shard : shards_) {
            shard->state().shard_group = this;
            shard->state().exclusive_use.share_with(exclusive_use_);
            if (!shard->state().health.failed_for_space()) has_been_writable_ = true;
        }
    }
    // A shard's maintenance calls into the other shards, so all maintenance must stop before any shard is destroyed.
    ~Router() {
        stop_expiry();
        for (auto& shard : shards_) shard->maintenance().stop();
    }

    // ---- writing: see Engine

    template <class Condition, class Options = PutOptions, std::same_as<detail::SchemaCheck>... SchemaChecks>
    [[KVILT_ALWAYS_INLINE]] Result<std::conditional_t<std::same_as<Condition, Always>, void, bool>>
    write(Bytes key, std::optional<Bytes> value, const Condition& condition, const Options& options,
          const SchemaChecks&... schema_checks) {
        if constexpr (TtlOptions<Options>) KVILT_TRY(enable_expiry_for(options));
        return synced(options, [&](const Options& rest) {
            return shard_of(key).write(key, value, condition, rest, schema_checks...);
        });
    }

    Result<void> commit(const Batch& batch, Always, const WriteOptions& options) {
        KVILT_TRY(batch.check());
        if (batch.empty()) {
            if (!options.sync) return {};
            const auto entered = exclusive_use_.enter();
            return synced(options,
                          [&](const WriteOptions&) { return shards_.front()->state().health.check_writable(); });
        }
        KVILT_TRY(commit_if(batch, []() -> Result<bool> { return true; }, options, {}));
        return {};
    }

    Result<bool> commit(const Batch& batch, const AllEqual& condition, const WriteOptions& options) {
        std::vector<std::size_t> read;
        for (const ExpectedValue& one : condition.values) read.push_back(shard_index(one.key));
        std::sort(read.begin(), read.end());
        read.erase(std::unique(read.begin(), read.end()), read.end());
        return commit_if(batch, [&] { return detail::all_equal(*this, condition); }, options, std::move(read));
    }

    // Applies the batch if `check()`, which returns Result<bool>, yields true. Returns the result of the check. `read`
    // is the sorted list of shards that the check depends on. They are locked along with the shards being written. If a
    // crash loses the data that the check read from them, recovery discards the batch too.
    template <class Check>
    Result<bool> commit_if(const Batch& batch, Check&& check, const WriteOptions& options,
                           std::vector<std::size_t> read) {
        const auto entered = exclusive_use_.enter();
        KVILT_TRY(batch.check());
        KVILT_TRY(Engine::check_sync(options));
        KVILT_TRY(begin_range_tombstones(batch));
        const std::vector<Part> parts = split(batch);
        for (const Part& part : parts) std::erase(read, part.shard);
        return synced(options, [&](const WriteOptions& rest) -> Result<bool> {
            const auto checked = [&]() -> Result<bool> {
                KVILT_TRY(batch.check_schemas());
                return check();
            };
            const auto attempt = [&]() -> Result<bool> {
                if (parts.size() == 1 && read.empty()) return shards_[parts[0].shard]->commit_if(batch, check, rest);
                return batches_.apply(parts, read, checked, rest);
            };
            auto committed = attempt();
            // Does what Expiry::write() does, but for all shards, so that idle shards drop their expired records too.
            if constexpr (expires) {
                if (!committed.ok() && committed.error() == Errc::full && drop_expired()) committed = attempt();
                for (auto& shard : shards_) shard->expiry().after_write(batch.bytes().size() / shards_.size());
            }
            return committed;
        });
    }

    Result<void> erase_ranges(const Batch& ranges, const WriteOptions& options)
        requires P::erases_ranges
    {
        const auto entered = exclusive_use_.enter();
        return engine::erase_ranges(*this, ranges, options);
    }
    Result<void> erase_ranges_in_shard(std::size_t shard, const Batch& ranges, const WriteOptions& options)
        requires P::erases_ranges
    {
        if constexpr (P::durable)
            if (shards_[shard]->syncs(options)) { // a durable write syncs all shards
                KVILT_TRY(shards_[shard]->erase_ranges(ranges, {}));
                return sync();
            }
        return shards_[shard]->erase_ranges(ranges, options);
    }

    // ---- reading

    template <class Use>
    Result<bool> read(Bytes key, ReadAt<ReadPoint> at, Use&& use) const {
        const std::size_t shard = shard_index(key);
        return shards_[shard]->read(key, in_shard(at, shard), std::forward<Use>(use));
    }

    // Concatenates the shards' scans if the shards are in key order, and merges them otherwise.
    ScanCursor cursor(Range range, ReadAt<ReadPoint> at, KeySpace keys) const
        requires(Map::ordered || scatters<Partition>)
    {
        std::vector<engine::Scan<P>> scans;
        const ReadPoint marks = at.snapshot != nullptr ? *at.snapshot : take_snapshot();
        for (std::size_t shard = 0; shard < shards_.size(); ++shard)
            scans.push_back(shards_[shard]->cursor(range, {&marks[shard]}, keys));
        if (at.snapshot == nullptr) release_snapshot(marks);
        return ScanCursor(std::move(scans));
    }

    std::size_t shard_count() const noexcept { return shards_.size(); }
    std::size_t shard_index(Bytes key) const { return map_.owner(detail::shard_of_key(map_, key)).number; }
    ShardCursor shard_cursor(std::size_t shard, Range range, ReadAt<ReadPoint> at) const {
        return shards_[shard]->cursor(std::move(range), in_shard(at, shard), KeySpace::all);
    }

    // Takes a snapshot of every shard while holding all writer locks. The snapshots share one time for TTL checks.
    ReadPoint take_snapshot() const {
        const auto entered = exclusive_use_.enter();
        const auto locks = lock_all();
        ReadPoint marks;
        for (const auto& shard : shards_) marks.push_back(shard->take_snapshot());
        if constexpr (expires)
            for (std::size_t shard = 0; shard < marks.size(); ++shard)
                shards_[shard]->state().snapshots.move(marks[shard], marks.back().now); // the latest time
        return marks;
    }
    void release_snapshot(const ReadPoint& marks) const noexcept {
        for (std::size_t shard = 0; shard < shards_.size(); ++shard) shards_[shard]->release_snapshot(marks[shard]);
    }

    std::size_t engine_count() const noexcept { return shards_.size(); }
    Engine& engine_at(std::size_t shard) noexcept { return *shards_[shard]; }
    const StoreDirectory& disk() const noexcept { return disk_; }

    // ---- TTL: see Engine

    Deadline now() const
        requires expires
    {
        return shards_.front()->now();
    }
    Result<Deadline> deadline_of(const PutOptions& options)
        requires expires
    {
        KVILT_TRY(enable_expiry_for(options));
        return shards_.front()->deadline_of(options);
    }
    Result<RemainingTtl> ttl(Bytes key, ReadAt<ReadPoint> at) const
        requires expires
    {
        const std::size_t shard = shard_index(key);
        return shards_[shard]->ttl(key, in_shard(at, shard));
    }
    std::chrono::microseconds time_until(Deadline deadline) const
        requires expires
    {
        return shards_.front()->time_until(deadline);
    }

    // ---- maintenance

    Result<void> sync()
        requires P::durable
    {
        const auto entered = exclusive_use_.enter();
        KVILT_TRY(resume_after_full_disk());
        KVILT_TRY(sync_and_retry_marks());
        return check_present();
    }
    Result<void> flush()
        requires P::tables
    {
        return each([](Engine& shard) { return shard.flush(); });
    }
    Result<void> compact() {
        return each([](Engine& shard) { return shard.compact(); });
    }
    Result<void> compact_range(const Range& range) {
        return each([&](Engine& shard) { return shard.compact_range(range); });
    }
    Result<std::uint64_t> approximate_size(const Range& range) const {
        std::uint64_t bytes = 0;
        for (const auto& shard : shards_) {
            KVILT_TRY_ASSIGN(in_shard, shard->approximate_size(range));
            bytes += in_shard;
        }
        return bytes;
    }
    Result<void> resume()
        requires P::on_disk
    {
        KVILT_TRY(disk_.check_present());
        if constexpr (P::durable)
            if (!shards_.front()->opened_read_only()) {
                const auto entered = exclusive_use_.enter();
                const std::lock_guard resuming(resuming_);
                const std::vector<std::size_t> failed = failed_shards();
                KVILT_TRY(rewrite_logs(failed));
                accept_writes(failed);
            }
        return each([](Engine& shard) { return shard.resume(); });
    }
    Result<void> check_may_close() const {
        for (const auto& shard : shards_) KVILT_TRY(shard->check_may_close());
        return {};
    }
    Result<void> close() {
        stop_expiry();
        // A shard's worker syncs all shards, and must not write to one that is being sealed. Stopping it also frees the
        // disk space of its unfinished jobs, which resuming may need.
        for (auto& shard : shards_) shard->maintenance().stop();
        const auto resumed = resume_after_full_disk(); // a shard that stays read-only reports that below
        const bool has_nothing_to_save = !resumed && resumed.error() == Errc::full && !has_been_writable_;
        auto closed = has_nothing_to_save ? Result<void>() : each([](Engine& shard) { return shard.close(); });
        if (closed) closed = check_present();
        if constexpr (P::durable) // a closed store has no other use for scarce space
            if (closed && has_resumed_) allocate_reserves<P>(shards_, 0);
        if constexpr (expires) shards_.front()->expiry().settle_clock();
        return closed;
    }

    // Copies all shards as they were at one point in time.
    Result<void> checkpoint(const std::string& directory)
        requires P::on_disk
    {
        const auto entered = exclusive_use_.enter();
        const std::string target = disk_.resolve_user_path(directory);
        const auto copy_shards = [&]() -> Result<void> {
            std::vector<Engine*> engines;
            for (const auto& shard : shards_) KVILT_TRY(engines.emplace_back(shard.get())->flush_for_checkpoint());
            auto held = hold_back_checkpoints();
            auto pinned = engine::pin_live_files(engines, [] {});
            held.unlock();
            for (std::size_t shard = 0; shard < pinned.size(); pinned[shard++].reset())
                KVILT_TRY(
                    static_cast<engine::LiveFiles<P>&>(*pinned[shard]).checkpoint(shard_directory(target, shard)));
            return {};
        };
        return engine::write_checkpoint(disk_.environment, target, disk_.permissions(), disk_.manifest->state(),
                                        copy_shards);
    }

    // Keeps checkpoints and backups from pinning their files for as long as the returned lock is held.
    auto hold_back_checkpoints() { return std::unique_lock(batches_.mutex()); }

    Result<std::uint64_t> verify() const
        requires P::on_disk
    {
        std::uint64_t bytes = 0;
        for (const auto& shard : shards_) {
            KVILT_TRY_ASSIGN(checked, shard->verify());
            bytes += checked;
        }
        return bytes;
    }

    bool opened_read_only() const noexcept { return shards_.front()->opened_read_only(); }
    std::shared_ptr<void>& collections_in_use() noexcept { return shards_.front()->collections_in_use(); }
    Stats stats() const {
        Stats sum = shards_.front()->stats();
        for (std::size_t shard = 1; shard < shards_.size(); ++shard) sum.add(shards_[shard]->stats());
        return sum;
    }

private:
    using Part = typename BatchWriter<P>::Part;

    Engine& shard_of(Bytes key) const { return *shards_[shard_index(key)]; }
    static ReadAtOf<Engine> in_shard(ReadAt<ReadPoint> at, std::size_t shard) noexcept {
        return {at.snapshot != nullptr ? &(*at.snapshot)[shard] : nullptr};
    }

    static Result<std::unique_ptr<Router>> start(Map map, std::vector<std::unique_ptr<Engine>> shards,
                                                 StoreDirectory disk) {
        static_assert(Backend<Router>);
        auto router = std::make_unique<Router>(std::move(map), std::move(shards), std::move(disk));
        if constexpr (P::durable) allocate_reserves<P>(router->shards_);
        for (auto& shard : router->shards_) KVILT_TRY(shard->start_timers());
        return router;
    }
    void stop_expiry() noexcept {
        if constexpr (expires)
            for (auto& shard : shards_) shard->expiry().stop();
    }

    // The first write with a TTL changes the on-disk format, and shard 0 records that change for the whole store.
    Result<void> enable_expiry_for(const PutOptions& options)
        requires expires
    {
        auto& expiry = shards_.front()->expiry();
        if (!options.has_deadline() || expiry.enabled()) [[likely]]
            return {};
        return expiry.enable();
    }

    // Returns true if any records were dropped.
    bool drop_expired()
        requires expires
    {
        bool dropped = false;
        for (auto& shard : shards_) dropped |= shard->expiry().make_room();
        return dropped;
    }

    template <class Act>
    Result<void> each(Act act) {
        Result<void> first;
        for (auto& shard : shards_)
            if (auto result = act(*shard); !result && first) first = std::move(result);
        return first;
    }

    // A durable write syncs all shards. If it synced only its own, a power loss could keep this write but lose an
    // earlier one on another shard. Recovery could also discard it along with an incomplete batch that precedes it.
    template <class Options, class Write>
    auto synced(const Options& options, Write write) -> decltype(write(options)) {
        if (!shards_.front()->syncs({.sync = options.sync})) return write(options);
        KVILT_TRY(Engine::check_sync({.sync = options.sync}));
        Options unsynced = options;
        unsynced.sync = false;
        auto written = write(unsynced);
        if (!written.ok()) return written;
        KVILT_TRY(sync_and_retry_marks());
        return written;
    }

    // make_durable() cannot retry the marks itself, because closing one shard calls it after others have been sealed.
    Result<void> sync_and_retry_marks() {
        KVILT_TRY(make_durable());
        if constexpr (P::durable)
            for (auto& shard : shards_) shard->state().retry_mark();
        return {};
    }

    // If one shard fails to sync, all become read-only, because they may hold parts of a batch that the failed shard
    // has lost.
    Result<void> make_durable() override {
        if constexpr (P::durable)
            for (auto& shard : shards_)
                if (auto synced = shard->sync_to(shard->state().log->end()); !synced) {
                    if (!os::is_out_of_descriptors(synced.error().os_code)) poison_all(synced.error());
                    return synced;
                }
        return {};
    }

    void reclaim_space([[maybe_unused]] std::size_t wanted_bytes) override {
        if constexpr (P::tables && P::durable)
            for (auto& shard : shards_) shard->maintenance().reclaim_for_other_shard(wanted_bytes);
    }

    // No failed shard accepts writes until all of their logs have been rewritten, because any of them may hold a part
    // of a failed batch (see invariant 4 of BatchWriter). The caller holds resuming_.
    [[KVILT_COLD]] Result<void> rewrite_logs(const std::vector<std::size_t>& failed)
        requires P::durable
    {
        for (const std::size_t number : failed) {
            Engine& shard = *shards_[number];
            const detail::MutexLock lock(shard.state().maintainer);
            KVILT_TRY(shard.state().check_present());
            KVILT_TRY(engine::rewrite_log(shard.state(), shard.writer()));
        }
        if constexpr (P::tables) // invariant 3 of LoadMarker
            if (failed.size() == shards_.size())
                KVILT_TRY(LoadMarker(*disk_.environment.files, disk_.directory).remove());
        return {};
    }
    void accept_writes(const std::vector<std::size_t>& rewritten) {
        has_been_writable_ = true;
        for (const std::size_t number : rewritten) shards_[number]->state().health.clear_failure();
    }

    std::vector<std::size_t> failed_shards() const {
        const auto locks = lock_all(); // a failing batch marks its shards one by one
        std::vector<std::size_t> failed;
        for (std::size_t shard = 0; shard < shards_.size(); ++shard)
            if (!shards_[shard]->state().health.check_no_failure()) failed.push_back(shard);
        return failed;
    }

    Result<void> resume_after_full_disk() override {
        if constexpr (P::durable) {
            const std::lock_guard resuming(resuming_);
            Result<void> cause;
            for (auto& shard : shards_)
                if (cause && shard->state().resumes_by_itself()) cause = shard->state().health.check_no_failure();
            if (cause) return {};
            for (auto& shard : shards_) {
                const auto& health = shard->state().health;
                if (!health.failed_for_space() && !health.failed_transiently()) KVILT_TRY(health.check_no_failure());
            }
            std::vector<engine::State<P>*> states;
            for (auto& shard : shards_) states.push_back(&shard->state());
            std::vector<std::size_t> failed;
            KVILT_TRY(engine::BorrowedReserves<P>::lend(states, [&] {
                for (engine::State<P>* const state : states) state->health.reject_writes(cause.error());
                failed = failed_shards();
                return rewrite_logs(failed);
            }));
            has_resumed_ = true;
            allocate_reserves<P>(shards_); // some may have had none, or lost it to another program
            accept_writes(failed);
        }
        return {};
    }

    // Checks that the directories of the store and of every shard still exist.
    Result<void> check_present() {
        Result<void> there;
        if constexpr (P::on_disk) {
            there = disk_.check_present();
            for (auto& shard : shards_)
                if (there) there = shard->state().disk.check_present();
            if (!there) poison_all(there.error());
        }
        return there;
    }

    void poison_all(const Error& error) {
        for (auto& shard : shards_) (void)shard->state().health.enter_read_only(error);
    }

    using Locks = std::vector<std::unique_lock<typename engine::State<P>::WriterMutex>>;

    Locks lock_all() const KVILT_RETURNS_HOLDING(engine::writer_lock) {
        Locks locks;
        for (const auto& shard : shards_) locks.emplace_back(shard->state().writer);
        return locks;
    }
    Result<void> begin_range_tombstones(const Batch& batch) {
        if constexpr (P::erases_ranges && P::on_disk)
            if (batch.erases_ranges())
                for (auto& shard : shards_) {
                    KVILT_TRY(shard->resume_if_disk_was_full());
                    KVILT_TRY(engine::begin_range_tombstones(shard->state()));
                }
        return {};
    }
    std::vector<Part> split(const Batch& batch) const {
        std::vector<Part> parts;
        std::vector<std::size_t> part_of(shards_.size(), shards_.size());
        const auto add = [&](std::size_t shard, const LogRecord& record) {
            if (part_of[shard] == shards_.size()) {
                part_of[shard] = parts.size();
                parts.push_back({shard, {}});
            }
            parts[part_of[shard]].records.add(record.record());
        };
        batch.for_each([&](const LogRecord& record) {
            if (record.kind() != RecordKind::range_tombstone) return add(shard_index(record.key()), record);
            for (std::size_t shard = 0; shard < shards_.size(); ++shard) add(shard, record); // a range can span shards
        });
        std::sort(parts.begin(), parts.end(), [](const Part& a, const Part& b) { return a.shard < b.shard; });
        return parts;
    }

    [[KVILT_NO_UNIQUE_ADDRESS]] StoreDirectory disk_;
    Map map_;
    [[KVILT_NO_UNIQUE_ADDRESS]] detail::ExclusiveUse<typename P::Threads> exclusive_use_{}; // shared by all shards
    std::vector<std::unique_ptr<Engine>> shards_;
    BatchWriter<P> batches_{shards_};
    typename P::Threads::Mutex resuming_{}; // acquired before any lock of a shard
    // These two are guarded by resuming_ until close() has stopped the workers.
    bool has_been_writable_ = false; // false while a full disk has refused every write since open()
    bool has_resumed_ = false;       // by itself, with the help of the reserves
};

} // namespace kvilt::inline KVILT_ABI::detail::shards
