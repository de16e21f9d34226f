// Reads and writes the raw rows of an open store.
#include "store.hpp"

namespace tool {

namespace {

using kvilt::Result;
using kvilt::detail::BackendAccess;

class RawCursor final : public Cursor {
public:
    RawCursor(kvilt::detail::ErasedCursor cursor, std::int64_t clock_shift)
        : cursor_(std::move(cursor)), clock_shift_(clock_shift) {}
    void seek(kvilt::Bytes key) override { cursor_.seek(key); }
    bool next() override { return cursor_.next(); }
    bool prev() override { return cursor_.prev(); }
    kvilt::Bytes key() const override { return cursor_.key(); }
    kvilt::Bytes value() const override { return cursor_.value(); }
    kvilt::Bytes stamp() const override {
        if (clock_shift_ == 0)
            return cursor_.cell().stamp; // always so for a ring's node, whose stamps are not deadlines
        stamp_ = kvilt::ext::DeadlineStamp(
            kvilt::ext::shift_deadline(kvilt::ext::DeadlineStamp::read(cursor_.cell()), -clock_shift_));
        return stamp_.bytes();
    }
    Result<void> status() const override { return cursor_.status(); }

private:
    mutable kvilt::detail::ErasedCursor cursor_;
    std::int64_t clock_shift_; // how far the store's time is ahead of the system clock
    mutable kvilt::ext::DeadlineStamp stamp_{};
};

} // namespace

std::unique_ptr<Cursor> Store::scan(kvilt::Range range) const {
    auto& backend = BackendAccess::backend(handle_);
    return std::make_unique<RawCursor>(backend.cursor(std::move(range), {}, kvilt::ext::KeySpace::all),
                                       kvilt::detail::clock_shift(backend));
}

std::unique_ptr<Cursor> Store::scan_shard(std::size_t shard) const {
    auto& backend = BackendAccess::backend(handle_);
    return std::make_unique<RawCursor>(backend.shard_cursor(shard, kvilt::all(), {}),
                                       kvilt::detail::clock_shift(backend));
}

DiskUse Store::disk_use() const {
    const kvilt::Stats stats = handle_.stats();
    return {.table_bytes = stats.sstable_bytes, .tables = stats.sstables, .cut_bytes = stats.recovery_bytes_cut};
}

Result<void> Store::apply(const kvilt::Batch& batch) {
    auto& backend = BackendAccess::backend(handle_);
    bool has_deadlines = false;
    batch.for_each([&](const kvilt::ext::LogRecord& record) { has_deadlines |= !record.stamp().empty(); });
    if (has_deadlines) KVILT_TRY(backend.deadline_of({.expires_in = std::chrono::microseconds::max()})); // enables TTLs
    kvilt::Batch own = batch;
    own.shift_deadlines(kvilt::detail::clock_shift(backend));
    return backend.commit(own, kvilt::ext::Always(), {});
}

Result<void> Store::apply(const std::vector<std::string>& erased, const std::vector<Pair>& put) {
    kvilt::Batch batch;
    for (const std::string& key : erased) batch.add({.key = key, .cell = {.kind = kvilt::RecordKind::tombstone}});
    for (const Pair& pair : put) {
        const kvilt::ext::DeadlineStamp stamp(pair.deadline);
        batch.add({.key = pair.key, .cell = {.stamp = stamp.bytes(), .value = pair.value}});
    }
    return apply(batch);
}

} // namespace tool
