// Wraps each virtual function of a store and its transactions in a pass of the gate.
#pragma once

#include <kvilt/core/stats.hpp>
#include <kvilt/detail/database/gated_backend.hpp>

namespace kvilt::inline KVILT_ABI::detail {

class ClosedCursor final : public AnyCursor {
public:
    void seek(Bytes) override {}
    bool next() override { return false; }
    bool prev() override { return false; }
    Result<void> status() const override { return store_is_closed(); }
    Cell cell() override { return {}; }
    void attach(CallGate&) noexcept override {}
};

// Deletes an object unless it is taken. A std::unique_ptr takes much longer to compile.
template <class T>
struct Pending {
    ~Pending() { delete object; }
    T* take() noexcept { return std::exchange(object, nullptr); }

    T* object;
};

template <class Interface>
class Gated : public Interface {
public:
    using Interface::Interface;

    Result<void> write(Bytes key, const std::optional<Bytes>& value, const ExpiringWriteOptions& options,
                       const SchemaCheck* schema_check) final {
        if (const auto pass = enter()) return real_->write(key, value, options, schema_check);
        return store_is_closed();
    }
    Result<bool> write_if(Bytes key, const std::optional<Bytes>& value, const Equals& condition,
                          const ExpiringWriteOptions& options, const SchemaCheck* schema_check) final {
        if (const auto pass = enter()) return real_->write_if(key, value, condition, options, schema_check);
        return store_is_closed();
    }
    Result<void> commit(const Batch& batch, const WriteOptions& options) final {
        if (const auto pass = enter()) return real_->commit(batch, options);
        return store_is_closed();
    }
    Result<bool> commit_if(const Batch& batch, const AllEqual& condition, const WriteOptions& options) final {
        if (const auto pass = enter()) return real_->commit_if(batch, condition, options);
        return store_is_closed();
    }
    Result<void> erase_ranges(const std::size_t* shard, const Batch& ranges, const WriteOptions& options) final {
        if (const auto pass = enter()) return real_->erase_ranges(shard, ranges, options);
        return store_is_closed();
    }
    Result<Deadline> deadline_of(const ExpiringWriteOptions& options) final {
        if (const auto pass = enter()) return real_->deadline_of(options);
        return store_is_closed();
    }
    Result<bool> view_newest(Bytes key, Callback<Bytes> use) const final {
        if (const auto pass = enter()) return real_->view_newest(key, use);
        return store_is_closed();
    }
    Result<bool> read(Bytes key, const void* snapshot, const Callback<const Record&>& use) const final {
        if (const auto pass = enter()) return real_->read(key, real(snapshot), use);
        return store_is_closed();
    }
    Result<void> read_many(std::span<const Bytes> keys, const void* snapshot,
                           const Callback<std::size_t, const Record&>& use) const final {
        if (const auto pass = enter()) return real_->read_many(keys, real(snapshot), use);
        return store_is_closed();
    }
    Result<RemainingTtl> ttl(Bytes key, const void* snapshot) const final {
        if (const auto pass = enter()) return real_->ttl(key, real(snapshot));
        return store_is_closed();
    }
    std::size_t shard_index(Bytes key) const final {
        if (const auto pass = enter()) return real_->shard_index(key);
        return 0;
    }

    AnyCursor* cursor(Range&& range, const void* snapshot, KeySpace keys) const final {
        if (const auto pass = enter()) return attached(real_->cursor(std::move(range), real(snapshot), keys));
        return new ClosedCursor;
    }
    AnyCursor* shard_cursor(std::size_t shard, Range&& range, const void* snapshot) const final {
        if (const auto pass = enter()) return attached(real_->shard_cursor(shard, std::move(range), real(snapshot)));
        return new ClosedCursor;
    }

    const void* take_snapshot() const final {
        Pending<GatedSnapshot> taken{new GatedSnapshot};
        if (const auto pass = enter()) {
            taken.object->backend = real_;
            taken.object->real = real_->take_snapshot();
            taken.object->resource.attach(this->gate, CallGate::Kind::snapshot);
        }
        return taken.take();
    }
    void release_snapshot(const void* snapshot) const noexcept final {
        delete static_cast<const GatedSnapshot*>(snapshot);
    }

protected:
    [[KVILT_ALWAYS_INLINE]] CallGate::Pass enter() const noexcept { return CallGate::Pass(*this->gate); }

    Interface* real_ = nullptr; // valid only under a pass

private:
    const void* real(const void* snapshot) const noexcept {
        return snapshot != nullptr ? static_cast<const GatedSnapshot*>(snapshot)->real : nullptr;
    }
    AnyCursor* attached(AnyCursor* opened) const noexcept {
        opened->attach(*this->gate);
        return opened;
    }
};

class GatedTransaction final : public Gated<AnyTransaction> {
public:
    // `transaction` is null if the gate is closed.
    GatedTransaction(const AnyOwner& store, AnyTransaction* transaction) noexcept
        : Gated(this, transaction != nullptr ? transaction->actual : Capabilities{Trait::in_transaction}),
          store_(store) {
        gate = store.gate;
        real_ = transaction;
        if (transaction != nullptr) resource_.attach(gate, CallGate::Kind::transaction);
    }

    std::size_t shard_count() const final {
        if (const auto pass = enter()) return real_->shard_count();
        return store_.shard_count();
    }
    std::shared_ptr<engine::WorkMemory> work_memory() const final { return store_.work_memory(); }
    void hold_back_writers(std::chrono::steady_clock::duration expected) final {
        if (const auto pass = enter()) real_->hold_back_writers(expected);
    }
    void ignore_expiry() final {
        if (const auto pass = enter()) real_->ignore_expiry();
    }
    Result<bool> try_commit(const WriteOptions& options) final {
        if (const auto pass = enter()) return real_->try_commit(options);
        return store_is_closed();
    }
    Result<void> check_snapshot() const final {
        if (const auto pass = enter()) return real_->check_snapshot();
        return {}; // the commit reports that the store is closed
    }
    Result<void> run_outside(FunctionRef<Result<void>()> work) final {
        if (const auto pass = enter()) return real_->run_outside(work);
        return store_is_closed();
    }

private:
    const AnyOwner& store_;
    CallGate::Resource resource_{this, [](void* self) noexcept { delete static_cast<GatedTransaction*>(self)->real_; }};
};

class GatedOwner final : public Gated<AnyOwner> {
public:
    explicit GatedOwner(AnyOwner* store) noexcept : Gated(store->identity, store->actual) {
        gate = &gate_;
        real_ = store;
    }
    ~GatedOwner() override { delete real_; } // null unless opening has failed

    AnyTransaction* begin_transaction() final {
        const auto pass = enter();
        return new GatedTransaction(*this, pass ? real_->begin_transaction() : nullptr);
    }
    CataloguePlace catalogue_place() final {
        CataloguePlace place;
        if (const auto pass = enter()) place = real_->catalogue_place();
        place.gate = gate;
        return place;
    }
    std::shared_ptr<void>& collections_in_use() final {
        if (const CallGate::Pass pass{gate}) return real_->collections_in_use();
        return no_collections_;
    }
    std::size_t shard_count() const final {
        if (const CallGate::Pass pass{gate}) return real_->shard_count();
        return last_shard_count_;
    }
    std::int64_t clock_shift() final {
        if (const CallGate::Pass pass{gate}) return real_->clock_shift();
        return 0; // asking at close() could write to the disk, so callers check afterwards that the store is open
    }
    std::shared_ptr<engine::WorkMemory> work_memory() const final {
        if (const CallGate::Pass pass{gate}) return real_->work_memory();
        return nullptr;
    }
    WriteCount write_count() final {
        if (const CallGate::Pass pass{gate}) return real_->write_count();
        return last_write_count_;
    }
    Result<bool> take_first(const Range& range, const SchemaCheck& schema_check, AcceptRecord accept) final {
        if (const CallGate::Pass pass{gate}) return real_->take_first(range, schema_check, accept);
        return store_is_closed();
    }
    Result<void> sync() final {
        if (const CallGate::Pass pass{gate}) return real_->sync();
        return store_is_closed();
    }
    Result<void> flush() final {
        if (const CallGate::Pass pass{gate}) return real_->flush();
        return store_is_closed();
    }
    Result<void> compact() final {
        if (const CallGate::Pass pass{gate}) return real_->compact();
        return store_is_closed();
    }
    Result<void> compact_range(const Range& range) final {
        if (const CallGate::Pass pass{gate}) return real_->compact_range(range);
        return store_is_closed();
    }
    Result<std::uint64_t> approximate_size(const Range& range) const final {
        if (const CallGate::Pass pass{gate}) return real_->approximate_size(range);
        return store_is_closed();
    }
    Result<std::uint64_t> verify() const final {
        if (const CallGate::Pass pass{gate}) return real_->verify();
        return store_is_closed();
    }
    Result<void> resume() final {
        if (const CallGate::Pass pass{gate}) return real_->resume();
        return store_is_closed();
    }
    Result<void> checkpoint(const std::string& directory) final {
        if (const CallGate::Pass pass{gate}) return real_->checkpoint(directory);
        return store_is_closed();
    }
    Stats stats() const final {
        if (const CallGate::Pass pass{gate}) return real_->stats();
        return {.writable = false};
    }
    Result<bool> refresh() final {
        if (const CallGate::Pass pass{gate}) return real_->refresh();
        return store_is_closed();
    }
    Deadline raise_clock(Deadline floor) final {
        if (const CallGate::Pass pass{gate}) return real_->raise_clock(floor);
        return 0;
    }
    bool apply_foreign_commit(Bytes records) final {
        if (const CallGate::Pass pass{gate}) return real_->apply_foreign_commit(records);
        return false;
    }
    Result<void> describe_files(engine::StoreFiles& files) final {
        if (const CallGate::Pass pass{gate}) return real_->describe_files(files);
        return store_is_closed();
    }
    Result<void> begin_load(bool direct_io, std::unique_ptr<engine::AnyLoad>& load) final {
        if (const CallGate::Pass pass{gate}) return real_->begin_load(direct_io, load);
        return store_is_closed();
    }
    Result<void> open_history(std::unique_ptr<engine::AnyHistory>& history) final {
        if (const CallGate::Pass pass{gate}) return real_->open_history(history);
        return store_is_closed();
    }
    Result<void> read_metrics(Metrics& metrics) const final {
        if (const CallGate::Pass pass{gate}) return real_->read_metrics(metrics);
        return store_is_closed();
    }
    Result<void> back_up_nodes(ring::WriteBackup write_backup) final {
        if (const CallGate::Pass pass{gate}) return real_->back_up_nodes(write_backup);
        return store_is_closed();
    }
    bool share_ring(std::string_view type, void* ref) final {
        if (const CallGate::Pass pass{gate}) return real_->share_ring(type, ref);
        return false;
    }
    Result<void> check_may_close() const final {
        if (const CallGate::Pass pass{gate}) return real_->check_may_close();
        return store_is_closed();
    }
    void stop_events() noexcept final {
        if (const CallGate::Pass pass{gate}) real_->stop_events();
    }

    Result<void> close() final {
        if (is_closing_.exchange(true)) return store_is_closed();
        const Closing closing(*this);
        return real_->close();
    }

    void shut_down() noexcept final {
        if (!is_closing_.exchange(true)) static_cast<void>(Closing(*this));
    }

private:
    // Closes the gate, and in the end destroys the store.
    struct Closing {
        explicit Closing(GatedOwner& closed) noexcept : owner(closed) {
            owner.last_shard_count_ = owner.real_->shard_count();
            owner.last_write_count_ = owner.real_->write_count();
            owner.gate_.close();
        }
        ~Closing() {
            delete std::exchange(owner.real_, nullptr);
            owner.keeps_open.reset();
            owner.gate_.finish();
        }

        GatedOwner& owner;
    };

    CallGate gate_{};
    std::atomic<bool> is_closing_{false};
    // The results of the functions that cannot fail, once the gate is closed.
    std::shared_ptr<void> no_collections_{};
    std::size_t last_shard_count_ = 1;
    WriteCount last_write_count_{};
};

KVILT_DECL AnyOwner& behind_gate(AnyOwner* store) {
    Pending<AnyOwner> pending{store};
    return *new GatedOwner(pending.take());
}

} // namespace kvilt::inline KVILT_ABI::detail
