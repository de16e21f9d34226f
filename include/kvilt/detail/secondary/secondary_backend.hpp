// The backend of a secondary: a sequence of read-only stores, of which the newest serves all new reads.
// docs/decisions/0077-open-a-secondary-by-recovering-a-copy-of-the-live-files.md
#pragma once

#include <kvilt/core/stats.hpp>
#include <kvilt/detail/database/any_backend.hpp>
#include <kvilt/detail/secondary/frozen_files.hpp>

#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::secondary {

// One state of the primary: a read-only store that was opened from FrozenFiles.
struct Generation {
    std::unique_ptr<FrozenFiles> files{};
    std::shared_ptr<detail::AnyOwner> store{};
    std::uint64_t catalogue_hash = 0;
};

// Describes the store that a secondary follows.
struct Primary {
    Environment environment{};
    std::vector<std::string> directories{}; // see FrozenFiles::take()
    // Opens the store read-only in the given environment.
    std::function<Result<std::shared_ptr<detail::AnyOwner>>(const Environment&)> open{};

    // Opens the current state. Fails with Errc::incompatible if `previous` is given and belongs to another store.
    KVILT_DECL Result<std::shared_ptr<const Generation>> open_generation(const Generation* previous) const;
};

// Invariants:
//   1. A generation changes only by commits to its rows, which refresh() applies like a writer. For any other change,
//      refresh() opens the next generation without blocking readers, and then swaps a pointer.
//   2. Every call, cursor, snapshot and transaction shares ownership of the generation in which it started.
//   3. The identity and the open collections belong to this object, so maps and tables outlive the generations.
//   4. If the catalogue differs, the schema checks are broken under the same lock as the swap. A query that reads the
//      new generation therefore checks again that its index exists.
class SecondaryBackend final : public detail::AnyOwner {
public:
    struct Start {
        Primary primary;
        std::shared_ptr<const Generation> first;
    };
    KVILT_DECL explicit SecondaryBackend(Start&& start);

    KVILT_DECL Result<bool> refresh() override;

    // ---- reading

    Result<bool> view_newest(Bytes key, detail::Callback<Bytes> use) const override {
        return newest()->store->view_newest(key, use);
    }
    Result<bool> read(Bytes key, const void* snapshot, const detail::Callback<const Record&>& use) const override {
        const Point at = point(snapshot);
        return at.generation->store->read(key, at.snapshot, use);
    }
    Result<void> read_many(std::span<const Bytes> keys, const void* snapshot,
                           const detail::Callback<std::size_t, const Record&>& use) const override {
        const Point at = point(snapshot);
        return at.generation->store->read_many(keys, at.snapshot, use);
    }
    Result<RemainingTtl> ttl(Bytes key, const void* snapshot) const override {
        const Point at = point(snapshot);
        return at.generation->store->ttl(key, at.snapshot);
    }
    KVILT_DECL detail::AnyCursor* cursor(Range&& range, const void* snapshot, KeySpace keys) const override;
    KVILT_DECL detail::AnyCursor* shard_cursor(std::size_t shard, Range&& range, const void* snapshot) const override;
    std::size_t shard_count() const override { return newest()->store->shard_count(); }
    std::size_t shard_index(Bytes key) const override { return newest()->store->shard_index(key); }
    std::shared_ptr<engine::WorkMemory> work_memory() const override { return work_memory_; }
    KVILT_DECL const void* take_snapshot() const override;
    KVILT_DECL void release_snapshot(const void* snapshot) const noexcept override;
    KVILT_DECL detail::AnyTransaction* begin_transaction() override;

    // ---- maintenance

    std::shared_ptr<void>& collections_in_use() override { return collections_in_use_; }
    std::int64_t clock_shift() override { return newest()->store->clock_shift(); }
    Result<std::uint64_t> verify() const override { return newest()->store->verify(); }
    Result<std::uint64_t> approximate_size(const Range& range) const override {
        return newest()->store->approximate_size(range);
    }
    Stats stats() const override { return newest()->store->stats(); }
    Result<void> read_metrics(Metrics& metrics) const override { return newest()->store->read_metrics(metrics); }
    Result<void> open_history(std::unique_ptr<engine::AnyHistory>&) override {
        return failure(Errc::invalid_argument, "subscribe",
                       "a secondary has no change feed: subscribe in the process that writes, or call refresh()");
    }
    Result<void> sync() override { return {}; }
    Result<void> check_may_close() const override { return newest()->store->check_may_close(); }
    void stop_events() noexcept override { newest()->store->stop_events(); }
    Result<void> close() override { return {}; } // the destructor releases the files

    // ---- writing

    Result<void> write(Bytes, const std::optional<Bytes>&, const ExpiringWriteOptions&,
                       const detail::SchemaCheck*) override {
        return refuse("write");
    }
    Result<bool> write_if(Bytes, const std::optional<Bytes>&, const Equals&, const ExpiringWriteOptions&,
                          const detail::SchemaCheck*) override {
        return refuse("write");
    }
    Result<void> commit(const Batch&, const WriteOptions&) override { return refuse("write"); }
    Result<bool> commit_if(const Batch&, const AllEqual&, const WriteOptions&) override { return refuse("write"); }
    Result<void> erase_ranges(const std::size_t*, const Batch&, const WriteOptions&) override {
        return refuse("write");
    }
    Result<Deadline> deadline_of(const ExpiringWriteOptions&) override { return refuse("write"); }
    Result<void> flush() override { return refuse("flush"); }
    Result<void> compact() override { return refuse("compact"); }
    Result<void> compact_range(const Range&) override { return refuse("compact"); }
    Result<void> resume() override { return refuse("resume"); }
    Result<void> checkpoint(const std::string&) override { return refuse("checkpoint"); }
    Result<void> describe_files(engine::StoreFiles&) override { return refuse("back up"); }
    Result<void> begin_load(bool, std::unique_ptr<engine::AnyLoad>&) override { return refuse("bulk load"); }

private:
    // A generation, and either null or one of its own snapshots. take_snapshot() returns a pointer to a Point.
    struct Point {
        std::shared_ptr<const Generation> generation;
        const void* snapshot = nullptr;
    };

    KVILT_DECL std::shared_ptr<const Generation> newest() const noexcept;
    Point point(const void* snapshot) const noexcept {
        return snapshot != nullptr ? *static_cast<const Point*>(snapshot) : Point{newest()};
    }
    KVILT_DECL std::unexpected<Error> refuse(const char* operation) const;

    const Primary primary_;
    std::shared_ptr<void> collections_in_use_{};
    std::mutex refreshing_{};    // taken before mutex_
    mutable std::mutex mutex_{}; // guards newest_
    std::shared_ptr<const Generation> newest_;
    const std::shared_ptr<engine::WorkMemory> work_memory_ = newest_->store->work_memory(); // for all generations
};

} // namespace kvilt::inline KVILT_ABI::detail::secondary

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/secondary/secondary_backend.ipp>
#endif
