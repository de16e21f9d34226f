// A store of several engines whose values may have deadlines. Include <kvilt/expiry.hpp> instead, which has all of it.
// docs/decisions/0031-expired-records-are-tombstones.md
#pragma once

#include <kvilt/cluster/shards/optimistic_commit.hpp>
#include <kvilt/cluster/shards/router.hpp>
#include <kvilt/engine/expiring_calls.hpp>
#include <kvilt/engine/expiring_maintenance.hpp>

#include <algorithm>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::cluster {

// A Router over engines that have one time. The directory of the first shard has the file CLOCK, and its
// manifest the format `expiry`. Maintenance of expired records runs for each shard.
template <class P, PartitionPolicy Partition>
class ExpiringRouter {
    using Router = cluster::Router<P, Partition>;
    using Engine = engine::Engine<P>;
    using Snapshots = engine::ExpiringSnapshots<typename P::Threads>;

public:
    using PutOptions = typename P::Conflict::PutOptions;
    using TimeLeft = decltype(P::Conflict::time_left(Deadline{}, Deadline{}));
    using SnapshotMark = std::vector<typename Snapshots::Mark>; // all with the same time
    using ScanCursor = typename Router::ScanCursor;

    // `where` is the directory and the environment if the store has files, else empty.
    template <class Made = ExpiringRouter, class... Where>
    static Result<std::unique_ptr<Made>> open(engine::EngineOptions<P> options,
                                              const typename Partition::Options& partition, const Where&... where) {
        engine::add_clock(options, where...);
        KVILT_TRY_ASSIGN(router, Router::open(std::move(options), partition, where...));
        return std::make_unique<Made>(std::move(router));
    }

    explicit ExpiringRouter(std::unique_ptr<Router> router) : router_(std::move(router)) {
        for (const auto& shard : shards()) expiry_.push_back(std::make_unique<Maintenance>(*shard));
    }

    // ---- writing: see ExpiringEngine

    template <std::same_as<Fence>... Fences>
    Result<void> put(Bytes key, Bytes value, const PutOptions& options, const Fences&... fences) {
        KVILT_TRY_ASSIGN(deadline, deadline_of(options));
        const DeadlineStamp stamp(deadline);
        const Record record{.key = key, .cell = {.stamp = stamp.bytes(), .value = value}};
        return write_to_shard(key, LogRecord::bytes_for(record), options, [&](Engine& shard, const WriteOptions& rest) {
            return shard.write(record, rest, fences...);
        });
    }
    template <std::same_as<Fence>... Fences>
    Result<void> put(Bytes key, Bytes value, const WriteOptions& options, const Fences&... fences) {
        return put(key, value, PutOptions{.sync = options.sync}, fences...);
    }

    Result<void> erase(Bytes key, const WriteOptions& options) {
        return write_to_shard(key, LogRecord::bytes_for(0, key.size(), 0), PutOptions{.sync = options.sync},
                              [&](Engine& shard, const WriteOptions& rest) { return shard.erase(key, rest); });
    }

    Result<bool> compare_and_set(Bytes key, std::optional<Bytes> expected, std::optional<Bytes> desired,
                                 const PutOptions& options) {
        KVILT_TRY_ASSIGN(chosen, deadline_of(options));
        const auto deadline = options.has_deadline() ? std::optional(chosen) : std::nullopt;
        const std::size_t bytes =
            LogRecord::bytes_for(DeadlineStamp::bytes_max, key.size(), desired ? desired->size() : 0);
        return write_to_shard(key, bytes, options, [&](Engine& shard, const WriteOptions& rest) {
            return compare_and_set_unexpired(shard, key, expected, desired, deadline, rest);
        });
    }
    Result<bool> compare_and_set(Bytes key, std::optional<Bytes> expected, std::optional<Bytes> desired,
                                 const WriteOptions& options) {
        return compare_and_set(key, expected, desired, PutOptions{.sync = options.sync});
    }

    Result<void> apply(const Batch& batch, const WriteOptions& options) {
        return write_to_all(batch, [&] { return router_->apply(batch, options); });
    }

    Result<void> add_to(Batch& batch, Bytes key, Bytes value, const PutOptions& options) {
        KVILT_TRY_ASSIGN(deadline, deadline_of(options));
        batch.add_row({.key = key, .cell = {.stamp = DeadlineStamp(deadline).bytes(), .value = value}}, this);
        return {};
    }

    // As that of Router.
    template <class Condition>
    Result<bool> commit_if(const std::vector<std::size_t>& read, Condition&& holds, const Batch& batch,
                           const WriteOptions& options) {
        return write_to_all(batch, [&] { return router_->commit_if(read, holds, batch, options); });
    }

    // Applies the batch if these keys have the expected values, and the first one this deadline, if one is given.
    Result<bool> apply_if(std::span<const engine::ExpectedValue> expected, std::optional<Deadline> first,
                          const Batch& batch, const WriteOptions& options) {
        std::vector<std::size_t> read;
        for (const engine::ExpectedValue& one : expected) read.push_back(shard_index(one.key));
        std::sort(read.begin(), read.end());
        read.erase(std::unique(read.begin(), read.end()), read.end());
        const auto holds = [&]() -> Result<bool> {
            Deadline present = no_deadline;
            if (first)
                KVILT_TRY(view_record(expected.front().key, std::nullopt,
                                      [&](const Record& record) { present = DeadlineStamp::read(record.cell); }));
            return !first || present == *first ? engine::all_present(*this, expected) : Result<bool>(false);
        };
        return commit_if(read, holds, batch, options);
    }

    // The first deadline changes the format of a store on disk. No checkpoint may have it in one shard and lack the
    // format in another one.
    Result<Deadline> deadline_of(const PutOptions& options) {
        if (!options.has_deadline()) return no_deadline;
        if (!clock().started()) [[unlikely]] {
            const auto held = hold_back_checkpoints();
            KVILT_TRY(engine::begin_expiry(shards().front()->state()));
        }
        return options.deadline(now());
    }

    // ---- reading: see ExpiringEngine

    Deadline now() const { return clock().now(); }

    template <class Use>
    Result<bool> view(Bytes key, const std::optional<SnapshotMark>& at, Use&& use) const {
        return view_record(key, at, [&](const Record& record) { use(record.cell.value); });
    }
    template <class Use>
    Result<bool> view_record(Bytes key, const std::optional<SnapshotMark>& at, Use&& use) const {
        const std::size_t shard = shard_index(key);
        return view_unexpired(*shards()[shard], key, at ? std::optional((*at)[shard]) : std::nullopt,
                              std::forward<Use>(use));
    }

    Result<std::optional<TimeLeft>> time_left(Bytes key) const {
        std::optional<TimeLeft> left;
        KVILT_TRY(view_record(key, std::nullopt,
                              [&](const Record& record) { left = time_until(DeadlineStamp::read(record.cell)); }));
        return left;
    }
    TimeLeft time_until(Deadline deadline) const { return P::Conflict::time_left(deadline, now()); }

    ScanCursor scan(Range range, const std::optional<SnapshotMark>& at, MapRows rows = MapRows::shown) const
        requires(Partition::Map::ordered || scatters<Partition>)
    {
        std::vector<engine::Scan<P>> scans;
        const SnapshotMark marks = at ? *at : take_snapshot();
        for (std::size_t shard = 0; shard < marks.size(); ++shard)
            scans.push_back(shards()[shard]->scan(range, marks[shard], rows));
        if (!at) release_snapshot(marks);
        return ScanCursor(std::move(scans));
    }

    std::size_t shard_count() const noexcept { return router_->shard_count(); }
    std::size_t shard_index(Bytes key) const { return router_->shard_index(key); }
    std::span<const std::unique_ptr<Engine>> shards() const noexcept { return router_->shards(); }
    engine::Scan<P> scan_shard(std::size_t shard, Range range, const std::optional<SnapshotMark>& at = {}) const {
        return shards()[shard]->scan(std::move(range), at ? std::optional((*at)[shard]) : std::nullopt);
    }

    // A sequence for each shard, taken while no thread writes to any shard, and one time for all.
    SnapshotMark take_snapshot() const {
        std::vector<std::unique_lock<typename P::Threads::Mutex>> locks;
        for (const auto& shard : shards()) locks.emplace_back(shard->state().writer);
        SnapshotMark marks;
        for (const auto& shard : shards()) marks.push_back(shard->take_snapshot());
        for (std::size_t shard = 0; shard < marks.size(); ++shard)
            shards()[shard]->state().snapshots.move(marks[shard], marks.back().now); // the latest one
        return marks;
    }
    void release_snapshot(const SnapshotMark& marks) const noexcept {
        for (std::size_t shard = 0; shard < marks.size(); ++shard) shards()[shard]->release_snapshot(marks[shard]);
    }

    // ---- upkeep

    Result<void> sync()
        requires P::durable
    {
        return router_->sync();
    }
    Result<void> flush()
        requires P::tables
    {
        return router_->flush();
    }
    // What has expired before the call is gone when it returns.
    Result<void> compact() {
        Result<void> first;
        for (const auto& shard : shards()) {
            const typename Snapshots::TimeHold time(shard->state().snapshots);
            if (auto compacted = shard->compact(); !compacted && first) first = std::move(compacted);
        }
        return first;
    }
    Result<void> resume()
        requires P::on_disk
    {
        return router_->resume();
    }
    Result<void> checkpoint(const std::string& directory)
        requires P::on_disk
    {
        KVILT_TRY(router_->checkpoint(directory));
        return engine::copy_clock(shards().front()->state(), shard_directory(directory, 0));
    }
    Result<std::uint64_t> verify() const
        requires P::on_disk
    {
        return router_->verify();
    }
    Result<void> close() {
        expiry_.clear();
        auto closed = router_->close();
        clock().settle();
        return closed;
    }

    auto hold_back_checkpoints() { return router_->hold_back_checkpoints(); }
    bool opened_read_only() const noexcept { return router_->opened_read_only(); }
    std::shared_ptr<void>& collections_in_use() noexcept { return router_->collections_in_use(); }
    Stats stats() const { return router_->stats(); }

    const Router& router() const noexcept { return *router_; }

private:
    using Maintenance = engine::ExpiringMaintenance<P>;

    auto& clock() const noexcept { return shards().front()->state().snapshots.clock(); }

    // As Router does it, a durable write syncs all shards.
    template <class Write>
    auto write_to_shard(Bytes key, std::size_t bytes, const PutOptions& options, Write write)
        -> decltype(write(std::declval<Engine&>(), WriteOptions{})) {
        const std::size_t index = shard_index(key);
        Engine& shard = *shards()[index];
        const WriteOptions rest{.sync = options.sync};
        if (!shard.syncs(rest)) return expiry_[index]->write(bytes, [&] { return write(shard, rest); });
        KVILT_TRY(Engine::check_sync(rest));
        auto written = expiry_[index]->write(bytes, [&] { return write(shard, WriteOptions{}); });
        if constexpr (P::durable)
            if (written) KVILT_TRY(router_->sync());
        return written;
    }

    // Runs `write`, which applies the batch. If a shard is full, expired records make room in all of them.
    template <class Write>
    auto write_to_all(const Batch& batch, Write write) -> decltype(write()) {
        auto written = write();
        if (!written && written.error() == Errc::full) {
            bool dropped = false;
            for (const auto& shard : expiry_) dropped |= shard->make_room();
            if (dropped) written = write();
        }
        for (const auto& shard : expiry_) shard->after_write(batch.bytes().size() / expiry_.size());
        return written;
    }

    std::unique_ptr<Router> router_;
    std::vector<std::unique_ptr<Maintenance>> expiry_{}; // of each shard; destroyed first
};

// ---- for transactions: see cluster/shards/optimistic_commit.hpp

template <class P, class Partition>
auto commit_cursor(const ExpiringRouter<P, Partition>& node) {
    return commit_cursor(node.router());
}
template <class P, class Partition>
std::vector<std::size_t> shards_of(const ExpiringRouter<P, Partition>& node, const engine::ReadSet& reads) {
    return shards_of(node.router(), reads);
}
template <class P, class Partition, class Condition>
Result<bool> apply_if(ExpiringRouter<P, Partition>& node, const std::vector<std::size_t>& shards, Condition&& unchanged,
                      const Batch& batch, const WriteOptions& options) {
    return node.commit_if(shards, unchanged, batch, options);
}
template <class P, class Partition>
Result<bool> apply_if(ExpiringRouter<P, Partition>& node, std::span<const engine::ExpectedValue> expected,
                      const Batch& batch, const WriteOptions& options) {
    return node.apply_if(expected, std::nullopt, batch, options);
}
template <class P, class Partition>
consteval bool is_ordered(const ExpiringRouter<P, Partition>*) {
    return P::ordered;
}

} // namespace kvilt::cluster
