// Lets a query on a multi-valued index return each row once, at its first entry in the direction of travel.
//
// UnseenEntries drops the entries of rows that the cursor remembers, before their rows are read. That is enough for a
// cursor that has seen its whole range from the start. Otherwise, as after a page token, DistinctCursor checks each new
// row for a match that lies behind the cursor. Either way, a row is read and decoded once, however often it matches.
#pragma once

#include <kvilt/detail/backend/cursor.hpp>
#include <kvilt/detail/backend/work_memory_of.hpp>
#include <kvilt/detail/collections/collection.hpp>
#include <kvilt/detail/collections/index_entry.hpp>
#include <kvilt/detail/core/containers/key_set.hpp>
#include <kvilt/detail/engine/space/work_memory.hpp>

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::collections {

// The keys of the rows that a cursor has passed. A large set borrows its memory from the store, and starts over if it
// gets no more.
class SeenRows {
    using WorkMemory = detail::engine::WorkMemory;

public:
    // `backend` must be valid during add().
    template <class Backend>
    SeenRows(const Backend& backend, bool from_start)
        : backend_(&backend), memory_of_(&memory_of<Backend>), is_complete_(from_start) {}

    // Whether the set has every row that matches behind the cursor.
    bool is_complete() const noexcept { return is_complete_; }

    // Returns false if the row has been seen before.
    bool add(Bytes row_key) {
        if (bytes_ > room_bytes_) make_room();
        if (!keys_.insert(row_key)) return false;
        bytes_ += row_key.size() + 24;
        return true;
    }

    void forget() noexcept {
        [[maybe_unused]] const auto freed = std::exchange(keys_, detail::KeySet()); // assigning would keep a buffer
        loan_.reset();
        room_bytes_ = WorkMemory::small_bytes;
        bytes_ = 0;
        is_complete_ = false;
    }

private:
    static constexpr std::size_t bytes_max = 32_MiB; // about a million rows

    template <class Backend>
    static std::shared_ptr<WorkMemory> memory_of(const void* backend) {
        return detail::work_memory_of(*static_cast<const Backend*>(backend));
    }

    // Borrows twice the size of the keys, because the set's arrays grow by doubling.
    [[KVILT_NOINLINE]] void make_room() {
        if (!loan_) loan_.emplace(memory_of_(backend_));
        room_bytes_ = WorkMemory::small_bytes + loan_->resize(2 * std::min(bytes_, bytes_max)) / 2;
        if (bytes_ > room_bytes_) forget();
    }

    const void* backend_;
    std::shared_ptr<WorkMemory> (*memory_of_)(const void*);
    std::optional<WorkMemory::Loan> loan_{};
    detail::KeySet keys_{};
    std::size_t bytes_ = 0;
    std::size_t room_bytes_ = WorkMemory::small_bytes;
    bool is_complete_;
};

// A detail::Cursor over those entries of `Entries` whose rows are not in `seen`, which must outlive it.
template <class Entries, class Index>
class UnseenEntries {
public:
    UnseenEntries(Entries entries, SeenRows& seen) : entries_(std::move(entries)), seen_(&seen) {
        static_assert(detail::Cursor<UnseenEntries>);
    }

    void seek(Bytes key) {
        seen_->forget();
        entries_.seek(key);
    }
    bool next() { return step(detail::Direction::forward); }
    bool prev() { return step(detail::Direction::backward); }
    Bytes key() const noexcept { return entries_.key(); }
    Bytes value() const noexcept { return entries_.value(); }
    Result<void> status() const { return entries_.status(); }

private:
    bool step(detail::Direction direction) {
        if (std::exchange(direction_, direction).value_or(direction) != direction) seen_->forget();
        while (detail::step(entries_, direction)) {
            row_key_.clear();
            if (!Index::append_row_key(row_key_, key(), value()) || seen_->add(row_key_)) return true;
        }
        return false;
    }

    Entries entries_;
    SeenRows* seen_;
    std::optional<detail::Direction> direction_{};
    std::string row_key_{};
};

// A detail::Cursor that drops the rows with a match behind it which `seen` lacks. `Key` is the table's PrimaryKey.
template <class Cursor, class Row, class Key, class Index>
class DistinctCursor {
public:
    // `cursor` yields rows of the program's type, and must keep `table` alive. `position` is the position of Index in
    // the table. `whole` is the query's range, including any earlier pages.
    DistinctCursor(Cursor cursor, std::unique_ptr<SeenRows> seen, const Collection& table, std::size_t position,
                   Range whole)
        : seen_(std::move(seen)), cursor_(std::move(cursor)), table_(&table),
          prefix_(&table.index_prefixes()[position]), whole_(std::move(whole)) {
        static_assert(detail::Cursor<DistinctCursor>);
    }

    void seek(Bytes key) { cursor_.seek(key); }
    bool next() { return step(detail::Direction::forward); }
    bool prev() { return step(detail::Direction::backward); }
    Bytes key() const noexcept { return cursor_.key(); }
    Bytes value() const noexcept { return cursor_.value(); }
    Result<void> status() const { return status_ ? cursor_.status() : status_; }

private:
    bool step(detail::Direction direction) {
        while (status_ && detail::step(cursor_, direction)) {
            if (seen_->is_complete()) return true;
            Result<Row> row = decode_value<Row>(cursor_.value());
            if (!row.ok())
                status_ = std::unexpected(std::move(row).error());
            else if (!has_matched_before(*row, direction))
                return true;
        }
        return false;
    }

    bool has_matched_before(const Row& row, detail::Direction direction) const {
        const std::string row_key = Key::key_of(table_->rows(), row);
        for (const IndexEntry& entry : Index::entries_of(row, *prefix_, Bytes(row_key).substr(table_->rows().size())))
            if (whole_.contains(entry.key) &&
                (direction == detail::Direction::forward ? entry.key < key() : entry.key > key()))
                return true;
        return false;
    }

    std::unique_ptr<SeenRows> seen_;
    Cursor cursor_;
    const Collection* table_;
    const std::string* prefix_;
    Range whole_;
    Result<void> status_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::collections
