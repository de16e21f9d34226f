// An atomic write batch for one node's engine: after a crash, either all of its records exist or none does.
#pragma once

#include <kvilt/detail/engine/engine.hpp>

#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Like Batch, but for stored keys, which are longer than user keys. Copies its arguments.
class EngineBatch {
public:
    void add(Bytes stored_key, const Cell& cell) {
        grows_ |= !cell.value.empty() || !cell.stamp.empty();
        append(stored_key, cell);
    }
    void reserve(std::size_t bytes) { bytes_.reserve(bytes); }
    void remove(Bytes stored_key) { append(stored_key, {.kind = RecordKind::tombstone}); }
    // Also removes the records that were added before. `to` is excluded.
    void remove_range(Bytes from, Bytes to) {
        KVILT_ASSERT(from < to);
        append(from, {.kind = RecordKind::range_tombstone, .value = to});
    }
    // See Engine::put_metadata.
    void put_metadata(Bytes stored_key, Bytes value) {
        append(stored_key, {.kind = RecordKind::put, .value = value});
        ++metadata_count_;
    }

    Bytes bytes() const noexcept { return {bytes_.data(), bytes_.size()}; }
    std::size_t count() const noexcept { return count_; }
    bool grows() const noexcept { return grows_; } // whether it stores a cell, and so grows the data
    bool is_metadata() const noexcept { return metadata_count_ == count_; }
    // Whether a bulk copy should start a new batch. A repair's scan may checksum the whole WAL frame for each record.
    bool is_large() const noexcept { return bytes_.size() >= 8_KiB; }

private:
    void append(Bytes stored_key, const Cell& cell) {
        const Record record{.key = stored_key, .cell = cell};
        const std::size_t at = bytes_.size();
        bytes_.resize(at + LogRecord::bytes_for(record));
        LogRecord::write(bytes_.data() + at, record);
        ++count_;
    }

    std::vector<char> bytes_{};
    std::size_t count_ = 0;
    std::size_t metadata_count_ = 0;
    bool grows_ = false;
};

// Commits the batch without syncing; the records are visible to readers on return. If the WAL syncs every write, the
// caller must sync afterwards, because it may hold a lock here that must not be held during a sync.
template <class P>
Result<void> write_batch(engine::Engine<P>& engine, const EngineBatch& records) {
    const Bytes body = records.bytes();
    if (body.size() > batch_bytes_max)
        return failure(Errc::invalid_argument, "write", "a single write cannot exceed 2 GiB");
    return engine.commit_unsynced(body, records.count(), records.grows(), records.is_metadata());
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
