// Several writes that are committed together.
#pragma once

#include <kvilt/core/codec.hpp>
#include <kvilt/core/range.hpp>
#include <kvilt/core/storage/record.hpp>
#include <kvilt/detail/core/fence.hpp>
#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/detail/core/running_transaction.hpp>

#include <memory>
#include <string>
#include <type_traits>
#include <vector>

namespace kvilt {

[[gnu::cold]] KVILT_DECL std::unexpected<Error> too_large(std::size_t key_bytes, std::size_t value_bytes);

/// Checks the size limits of one entry.
///
/// @retval Errc::invalid_argument The key exceeds 64 KiB or the value exceeds 1 GiB.
[[gnu::always_inline]] inline Result<void> check_sizes(std::size_t key_bytes, std::size_t value_bytes) {
    if (key_bytes > key_bytes_max || value_bytes > value_bytes_max) return too_large(key_bytes, value_bytes);
    return {};
}

template <class Target>
class BatchWriter;

/// A sequence of writes that a store commits atomically.
///
/// Owns copies of its keys and values, in the format of the write-ahead log. If it writes a key several times, the last
/// write wins. A batch may be applied more than once, and reused after clear(). For one thread at a time.
///
/// A batch never drops an entry. An entry that exceeds the size limits is stored as a put whose key is one byte too
/// long. Every backend rejects that key, so the commit fails even if the records have meanwhile been copied to another
/// batch, a transaction or a bulk load by code that never called check().
class Batch {
public:
    template <class V>
    void put(KeyView key, const V& value) {
        add_own({.key = key, .cell = {.kind = Kind::put, .value = ValueBytes<V>(value)}});
    }

    void erase(KeyView key) { add_own({.key = key, .cell = {.kind = Kind::tombstone}}); }

    /// Returns an object that adds writes of a map or table to this batch: `batch.in(links).put("k3x", link)`. For a
    /// store, it adds puts with a TTL. `target` must outlive the object, and only its store can apply the batch.
    template <class Target>
    [[nodiscard]] auto in(Target&& target) & {
        static_assert(std::is_lvalue_reference_v<Target>,
                      "kvilt: batch.in() refers to its argument, so keep the map, table or store in a variable.");
        return BatchWriter<std::remove_cvref_t<Target>>(*this, target);
    }

    void clear() noexcept {
        clear_records();
        has_row_key_ = mixes_stores_ = false;
        maps_of_ = nullptr;
        fences_.clear();
        refusal_.reset();
    }

    // Keeps what it knows of the maps.
    void clear_records() noexcept {
        bytes_.clear();
        count_ = 0;
        rejected_key_bytes_ = rejected_value_bytes_ = 0;
        grows_ = erases_ranges_ = false;
    }

    std::size_t count() const noexcept { return count_; }
    bool empty() const noexcept { return count_ == 0; }
    bool grows() const noexcept { return grows_; } // whether there is a put in it
    bool erases_ranges() const noexcept { return erases_ranges_; }

    // The records as LogRecords back to back, in order, without sequences; 8-byte aligned.
    Bytes bytes() const noexcept { return {bytes_.data(), bytes_.size()}; }

    /// Checks the size limits, which every store does before it applies the batch. Takes constant time.
    ///
    /// @retval Errc::invalid_argument A key exceeds 64 KiB, a value exceeds 1 GiB, or the batch exceeds 2 GiB.
    Result<void> check() const {
        KVILT_TRY(check_sizes(rejected_key_bytes_, rejected_value_bytes_));
        if (bytes_.size() <= batch_bytes_max) return {};
        return failure(Errc::invalid_argument, "write",
                       "the batch has " + std::to_string(bytes_.size()) +
                           " bytes, at most 2 GiB are allowed; split it");
    }

    // Visits the records in order.
    template <class Visitor>
    void for_each(Visitor visit) const {
        for (std::size_t at = 0; at < bytes_.size();) {
            const auto* record = reinterpret_cast<const LogRecord*>(bytes_.data() + at);
            visit(*record);
            at += record->bytes();
        }
    }

    // For maps: adds a change of a map in `store`.
    void add_row(const Record& record, const void* store) {
        mixes_stores_ |= maps_of_ != nullptr && maps_of_ != store;
        maps_of_ = store;
        add(record);
    }

    // For maps: the batch may be committed only while the fence holds. Keeps the fence alive until clear().
    KVILT_DECL void require(const detail::Fence& fence);
    const std::vector<std::shared_ptr<const detail::Fence>>& fences() const noexcept { return fences_; }

    // For an engine, which holds its writer lock.
    Result<void> check_fences() const {
        for (const auto& fence : fences_) KVILT_TRY(fence->check());
        return {};
    }

    // For BatchWriter: applying the batch fails with the first such error.
    KVILT_DECL void refuse(const Error& error);

    // For the store that applies the batch. In another store, the number of a map would stand for another map.
    KVILT_DECL Result<void> check_entries(const void* store) const;
    // Also fails if the batch changes maps while this thread runs a transaction of `store`, which would miss them.
    KVILT_DECL Result<void> check_rows(const void* store) const;

    /// Adds a record with its stamp. If the record exceeds the size limits, the batch can no longer be committed.
    void add(const Record& record) {
        if (record.key.size() > key_bytes_max || record.cell.value.size() > value_bytes_max) [[unlikely]]
            return add_oversized(record);
        append(record);
    }

private:
    void add_own(const Record& record) {
        has_row_key_ |= is_row_key(record.key);
        add(record);
    }

    [[gnu::cold]] KVILT_DECL void add_oversized(const Record& record);

    void append(const Record& record) {
        const std::size_t at = bytes_.size();
        const std::size_t end = at + LogRecord::bytes_for(record);
        bytes_.resize_and_overwrite(end, [&](char* bytes, std::size_t) noexcept {
            LogRecord::write(bytes + at, record);
            return end; // not the second argument: libstdc++ 12 passes the capacity
        });
        ++count_;
        grows_ |= record.cell.kind == Kind::put;
        erases_ranges_ |= record.cell.kind == Kind::range_tombstone;
    }

    std::string bytes_; // aligned to 16: a record is too long for the string object itself, and operator new aligns
    std::size_t count_ = 0;
    std::size_t rejected_key_bytes_ = 0; // sizes of the last oversized entry, for the error message
    std::size_t rejected_value_bytes_ = 0;
    bool grows_ = false;
    bool erases_ranges_ = false;
    bool has_row_key_ = false; // put() or erase() got a key that belongs to a map
    bool mixes_stores_ = false;
    const void* maps_of_ = nullptr; // the store whose maps it changes
    std::vector<std::shared_ptr<const detail::Fence>> fences_{};
    std::shared_ptr<const Error> refusal_{};
};

} // namespace kvilt

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/core/batch.ipp>
#endif
