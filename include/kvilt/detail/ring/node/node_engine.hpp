// A node's storage engine, for code that is compiled once for all storage policies.
#pragma once

#include <kvilt/detail/engine/expiry/replica_clock.hpp>
#include <kvilt/detail/engine/read/scrubber.hpp>
#include <kvilt/detail/ring/node/engine_batch.hpp>
#include <kvilt/detail/ring/node/stored_key.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

using UseRecord = detail::FunctionRef<Result<void>(const Record&)>;

// The calls are those of engine::Engine. One that the storage policies do not support succeeds without any effect.
class NodeEngine {
public:
    virtual ~NodeEngine() = default;

    virtual Result<bool> view(Bytes key, detail::FunctionRef<void(Bytes)> use) const = 0;
    virtual Result<bool> view_cell(Bytes key, detail::FunctionRef<void(const Cell&)> use) const = 0;
    // Verifies each record first, because a copy gets a new checksum.
    virtual Result<void> scan(const Range& range, UseRecord use) const = 0;
    // 0 without SSTables, or after an error.
    virtual std::uint64_t approximate_size(const Range& range) const = 0;
    virtual Result<void> erase(const Range& range) = 0; // which must have an end
    virtual Result<void> put(Bytes key, Bytes value) = 0;
    virtual Result<void> put_metadata(Bytes key, Bytes value, bool is_routine = false) = 0;
    virtual Result<void> write_unsynced(const EngineBatch& records) = 0; // even if the WAL syncs every write
    virtual Result<void> make_room(std::size_t bytes, bool grows) = 0;
    virtual Result<void> sync() = 0;
    virtual Result<void> flush() = 0;
    // Makes everything as durable as the log and table policies allow.
    virtual Result<void> make_durable() = 0;
    virtual Result<void> compact() = 0;
    virtual Deadline latest_expiry(Deadline limit, bool is_busy) = 0;
    virtual bool reclaim_expired() = 0;
    virtual Result<void> resume() = 0;
    virtual Result<void> close() = 0;
    virtual Result<std::uint64_t> verify() const = 0;
    // Verifies one file, or returns false if all have been verified. After that or an error, the next call starts over.
    virtual Result<bool> scrub_next_file() = 0;
    virtual Result<void> check_writable() const = 0;
    virtual Result<void> check_present() = 0;
    virtual bool device_full() const noexcept = 0;
    virtual bool rejects_puts() const noexcept = 0;
    virtual bool is_reclaiming() const noexcept = 0;
    virtual bool defers_syncs() const noexcept = 0; // it has a WAL, but does not sync every write
    virtual bool survives_process() const noexcept = 0;
    virtual std::uint32_t failures() const noexcept = 0;
    virtual std::uint64_t last_sequence() const noexcept = 0;
    virtual Stats stats(Clock* give_up_by = nullptr) const = 0;
    virtual const engine::StoreDirectory* disk() const noexcept = 0; // null in memory
    virtual bool opened_as_expiring_lww() const noexcept = 0;
    virtual Result<void> mark_as_expiring_lww() = 0;
    virtual void set_filling(bool is_filling) = 0;
};

template <class P>
class NodeEngineOf final : public NodeEngine {
public:
    explicit NodeEngineOf(std::unique_ptr<engine::Engine<P>> engine) : engine_(std::move(engine)) {}
    static engine::Engine<P>& unwrap(NodeEngine& erased) { return *static_cast<NodeEngineOf&>(erased).engine_; }

    Result<bool> view(Bytes key, detail::FunctionRef<void(Bytes)> use) const override {
        return detail::view_value(*engine_, key, {}, use);
    }
    Result<bool> view_cell(Bytes key, detail::FunctionRef<void(const Cell&)> use) const override {
        return engine_->read_newest(key, [&](const Record& record) { use(record.cell); });
    }
    Result<void> scan(const Range& range, UseRecord use) const override {
        auto cursor = engine_->cursor(range, {}, KeySpace::all);
        for (typename engine::Scan<P>::Verified verified; cursor.next();) {
            KVILT_TRY(cursor.verify_current(verified));
            KVILT_TRY(use({.key = cursor.key(), .cell = cursor.cell()}));
        }
        return cursor.status();
    }
    std::uint64_t approximate_size([[maybe_unused]] const Range& range) const override {
        if constexpr (P::tables) return range.empty() ? 0 : engine_->approximate_size(range).value_or(0);
        return 0;
    }
    Result<void> erase(const Range& range) override {
        EngineBatch records;
        records.remove_range(range.from, *range.to);
        return write_batch(*engine_, records);
    }
    Result<void> put(Bytes key, Bytes value) override { return engine_->write(key, value, Always(), {}); }
    Result<void> put_metadata(Bytes key, Bytes value, bool is_routine) override {
        return engine_->put_metadata(key, value, is_routine);
    }
    Result<void> write_unsynced(const EngineBatch& records) override { return write_batch(*engine_, records); }
    Result<void> make_room(std::size_t bytes, bool grows) override { return engine_->make_room(bytes, grows); }
    Result<void> sync() override {
        if constexpr (P::durable) return engine_->sync();
        return {};
    }
    Result<void> flush() override {
        if constexpr (P::tables) return engine_->flush();
        return {};
    }
    Result<void> make_durable() override { return P::durable ? sync() : flush(); }
    Result<void> compact() override { return engine_->compact(); }
    Deadline latest_expiry(Deadline limit, bool is_busy) override { return engine_->latest_expiry(limit, is_busy); }
    bool reclaim_expired() override { return engine_->reclaim_expired(); }
    Result<void> resume() override {
        if constexpr (P::on_disk) return engine_->resume();
        return {};
    }
    Result<void> close() override { return engine_->close(); }
    Result<std::uint64_t> verify() const override {
        if constexpr (P::on_disk) return engine_->verify();
        return std::uint64_t{0};
    }
    Result<bool> scrub_next_file() override {
        Result<bool> more = false;
        if constexpr (P::on_disk) more = scrubber_.step(*engine_);
        if (!more.value_or(false)) scrubber_ = {};
        return more;
    }
    Result<void> check_writable() const override { return engine_->check_writable(); }
    Result<void> check_present() override { return engine_->check_present(); }
    bool device_full() const noexcept override { return engine_->device_full(); }
    bool rejects_puts() const noexcept override { return engine_->rejects_puts(); }
    bool is_reclaiming() const noexcept override { return engine_->is_reclaiming(); }
    bool defers_syncs() const noexcept override { return P::durable && !engine_->syncs({}); }
    bool survives_process() const noexcept override { return P::LogKind::provides.has(Trait::survives_process); }
    std::uint32_t failures() const noexcept override { return engine_->failures(); }
    std::uint64_t last_sequence() const noexcept override { return engine_->last_sequence(); }
    Stats stats(Clock* give_up_by) const override { return engine_->stats(give_up_by); }
    const engine::StoreDirectory* disk() const noexcept override {
        if constexpr (P::on_disk) return &engine_->disk();
        return nullptr;
    }
    bool opened_as_expiring_lww() const noexcept override { return engine_->opened_as_expiring_lww(); }
    Result<void> mark_as_expiring_lww() override { return engine_->mark_as_expiring_lww(); }
    void set_filling(bool is_filling) override { engine_->set_filling(is_filling); }

private:
    std::unique_ptr<engine::Engine<P>> engine_;
    engine::Scrubber<P> scrubber_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
