// Implements tool::Store on top of the storage engine. All log policies share one file format, and the remaining
// formats are taken from the manifest, so the only compile-time choice is whether the store has SSTables.
#pragma once

#include <kvilt/backup.hpp>
#include <kvilt/log/mapped.hpp>
#include <kvilt/memtable/art.hpp>
#include <kvilt/store.hpp>

#include "store.hpp"
#include "stored_partition.hpp"

namespace tool {

template <kvilt::TablePolicy Table>
class EngineStore final : public Store {
public:
    using P =
        kvilt::engine::EnginePolicies<kvilt::memtable::Art<>, kvilt::log::Mapped, Table, kvilt::conflict::Expiring>;
    using Engine = kvilt::engine::Engine<P>;
    using Router = kvilt::cluster::Router<P, StoredPartition>;

    static kvilt::Result<std::unique_ptr<Store>> open(const std::string& directory, const Formats& formats,
                                                      const StoredPartition::Options& partition, Access access,
                                                      const kvilt::Environment& environment) {
        kvilt::engine::EngineOptions<P> options{
            .read_only = access == Access::read, .create = false, .formats = formats};
        auto store = std::make_unique<EngineStore>();
        if (partition.shards == 0) {
            KVILT_TRY_ASSIGN(engine, Engine::open(std::move(options), directory, environment));
            store->engine_ = std::move(engine);
            store->engines_.push_back(store->engine_.get());
        } else {
            KVILT_TRY_ASSIGN(router, Router::open(std::move(options), partition, directory, environment));
            store->router_ = std::move(router);
            for (std::size_t shard = 0; shard < store->router_->engine_count(); ++shard)
                store->engines_.push_back(&store->router_->engine_at(shard));
        }
        return store;
    }

    std::unique_ptr<Cursor> scan(kvilt::Range range) const override {
        std::vector<kvilt::engine::Scan<P>> scans;
        for (const Engine* const engine : engines_) scans.push_back(engine->cursor(range, {}, kvilt::KeySpace::all));
        return std::make_unique<Merged>(std::move(scans), engines_.front()->clock_shift());
    }

    std::unique_ptr<Cursor> scan_shard(std::size_t shard) const override {
        std::vector<kvilt::engine::Scan<P>> scans;
        scans.push_back(engines_[shard]->cursor(kvilt::all(), {}, kvilt::KeySpace::all));
        return std::make_unique<Merged>(std::move(scans), engines_.front()->clock_shift());
    }

    kvilt::Result<std::uint64_t> verify() const override {
        std::uint64_t bytes = 0;
        for (const Engine* const engine : engines_) {
            KVILT_TRY_ASSIGN(read, engine->verify());
            bytes += read;
        }
        return bytes;
    }

    DiskUse disk_use() const override {
        DiskUse use;
        for (const Engine* const engine : engines_) {
            const kvilt::Stats stats = engine->stats();
            use.table_bytes += stats.table_bytes;
            use.tables += stats.tables;
            use.cut_bytes += stats.recovery_bytes_cut;
        }
        return use;
    }

    bool has_ttls() const override { return engines_.front()->expiry().enabled(); }

    kvilt::Result<kvilt::Backup> back_up(kvilt::Backups& to, const std::string& location) override {
        return to.add_engines(engines_, router_ ? &router_->disk() : nullptr, [] { return 0; }, {}, location);
    }

    using Store::apply;
    kvilt::Result<void> apply(const kvilt::Batch& batch) override {
        bool has_deadlines = false;
        batch.for_each([&](const kvilt::LogRecord& record) { has_deadlines |= !record.stamp().empty(); });
        if (has_deadlines) KVILT_TRY(engines_.front()->expiry().enable());
        kvilt::Batch own = batch;
        own.shift_deadlines(engines_.front()->clock_shift());
        return router_ ? router_->commit(own, kvilt::Always(), {}) : engine_->commit(own, kvilt::Always(), {});
    }

    kvilt::Result<void> compact() override {
        for (Engine* const engine : engines_) KVILT_TRY(engine->compact());
        return {};
    }

    kvilt::Result<void> close() override { return router_ ? router_->close() : engine_->close(); }

private:
    class Merged final : public Cursor {
    public:
        Merged(std::vector<kvilt::engine::Scan<P>> scans, std::int64_t clock_shift)
            : scan_(std::move(scans)), clock_shift_(clock_shift) {}
        void seek(kvilt::Bytes key) override { scan_.seek(key); }
        bool next() override { return scan_.next(); }
        bool prev() override { return scan_.prev(); }
        kvilt::Bytes key() const override { return scan_.key(); }
        kvilt::Bytes value() const override { return scan_.value(); }
        kvilt::Bytes stamp() const override {
            if (clock_shift_ == 0)
                return scan_.cell().stamp; // always so for a ring's node, whose stamps are not deadlines
            stamp_ =
                kvilt::DeadlineStamp(kvilt::shift_deadline(kvilt::DeadlineStamp::read(scan_.cell()), -clock_shift_));
            return stamp_.bytes();
        }
        kvilt::Result<void> status() const override { return scan_.status(); }

    private:
        kvilt::cluster::MergedScan<P> scan_;
        std::int64_t clock_shift_; // how far the store's time is ahead of the system clock
        mutable kvilt::DeadlineStamp stamp_{};
    };

    std::unique_ptr<Engine> engine_{}; // null in a sharded store, which uses router_
    std::unique_ptr<Router> router_{};
    std::vector<Engine*> engines_{};
};

} // namespace tool
