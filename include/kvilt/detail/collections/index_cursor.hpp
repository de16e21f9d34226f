// Cursors that scan an index and look up the row for each entry.
#pragma once

#include <kvilt/detail/backend/cursor.hpp>
#include <kvilt/detail/collections/backend_access.hpp>
#include <kvilt/detail/collections/index_entry.hpp>
#include <kvilt/front/snapshot.hpp>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::collections {

// A detail::Cursor whose keys are index keys and whose values are the rows they point to, read from one snapshot.
template <class Backend, class Pinned, class Index, bool all>
class IndexCursor {
public:
    // `rows` is the key prefix of the table's rows. See scan_placed() for `placed` and `all`.
    IndexCursor(const Backend& backend, Pinned pinned, std::string rows, Bytes placed, Range entries)
        : backend_(&backend), rows_(std::move(rows)), pinned_(std::move(pinned)),
          entries_(collections::scan_placed<all>(backend, placed, std::move(entries), pinned_.at())) {
        static_assert(detail::Cursor<IndexCursor>);
    }

    void seek(Bytes key) { entries_.seek(key); }
    bool next() { return status_ && load(entries_.next()); }
    bool prev() { return status_ && load(entries_.prev()); }
    Bytes key() const noexcept { return entries_.key(); }
    Bytes value() const noexcept { return row_; }
    Result<void> status() const { return status_; }

    using IndexTag = void;
    std::string row_key() const {
        std::string key = rows_;
        Index::append_row_key(key, entries_.key(), entries_.value());
        return key;
    }

private:
    using Entries = decltype(collections::scan_placed<all>(std::declval<const Backend&>(), {}, {}));

    [[gnu::always_inline]] bool load(bool on_entry) {
        if (!on_entry) {
            status_ = entries_.status();
            return false;
        }
        std::string key = rows_;
        Result<bool> found = false;
        if (Index::append_row_key(key, entries_.key(), entries_.value()))
            found = detail::view_value(*backend_, key, pinned_.at(), [this](Bytes row) { row_ = row; });
        if (found && *found) return true;
        if (found)
            status_ = failure(Errc::corruption, "read by index",
                              "an index entry points to a missing row: call verify() on the table");
        else
            status_ = std::unexpected(std::move(found).error());
        return false;
    }

    const Backend* backend_;
    std::string rows_;
    Pinned pinned_;
    Entries entries_;
    std::string row_{};
    Result<void> status_{};
};

// An IndexCursor for remote stores. It fetches rows in batches to save round trips.
template <class Backend, class Pinned, class Index, bool all>
class ReadAheadIndexCursor : public detail::CursorBase<ReadAheadIndexCursor<Backend, Pinned, Index, all>> {
public:
    ReadAheadIndexCursor(const Backend& backend, Pinned pinned, std::string rows, Bytes placed, Range entries)
        : backend_(&backend), rows_(std::move(rows)), pinned_(std::move(pinned)),
          entries_(collections::scan_placed<all>(backend, placed, std::move(entries), pinned_.at())) {
        static_assert(detail::Cursor<ReadAheadIndexCursor>);
    }

    Bytes key() const noexcept { return found_[at_].entry; }
    Bytes value() const noexcept { return *found_[at_].row; }
    Result<void> status() const { return status_; }

    using IndexTag = void;
    std::string row_key() const { return keys_[at_]; }

private:
    friend detail::CursorBase<ReadAheadIndexCursor>;
    using Entries = decltype(collections::scan_placed<all>(std::declval<const Backend&>(), {}, {}));

    static constexpr std::size_t rows_min = 16; // start small: the query may need only a few rows
    static constexpr std::size_t rows_max = 128;

    struct Found {
        std::string entry{};
        std::optional<std::string> row{};
    };

    bool start(detail::Direction direction, std::optional<Bytes> gap) {
        if (gap) entries_.seek(*gap);
        found_.clear();
        ahead_ = rows_min;
        return advance(direction);
    }

    bool advance(detail::Direction direction) {
        if (++at_ >= found_.size()) {
            status_ = read(direction);
            if (!status_ || found_.empty()) return false;
        }
        if (found_[at_].row) return true;
        status_ = failure(Errc::corruption, "read by index",
                          "an index entry points to a missing row: call verify() on the table");
        return false;
    }

    Result<void> read(detail::Direction direction) {
        found_.clear();
        at_ = 0;
        keys_.clear();
        while (keys_.size() < ahead_ && detail::step(entries_, direction)) {
            keys_.push_back(rows_);
            if (!Index::append_row_key(keys_.back(), entries_.key(), entries_.value())) keys_.back() = rows_;
            found_.push_back({std::string(entries_.key()), std::nullopt});
        }
        KVILT_TRY(entries_.status());
        ahead_ = std::min(2 * ahead_, rows_max);
        const std::vector<Bytes> wanted(keys_.begin(), keys_.end());
        return backend_->read_many(wanted, pinned_.at(),
                                   [this](std::size_t n, const Record& row) { found_[n].row = row.cell.value; });
    }

    const Backend* backend_;
    std::string rows_;
    Pinned pinned_;
    Entries entries_;
    std::size_t ahead_ = rows_min;
    std::vector<Found> found_{};
    std::vector<std::string> keys_{}; // of the rows in found_
    std::size_t at_ = 0;
    Result<void> status_{};
};

// A detail::Cursor over a multi-valued index that stops only at each row's first entry in the direction of travel. It
// recomputes the row's entries instead of remembering the rows it has seen, so it needs no memory, and a query that
// resumes from a page token skips the rows of earlier pages. `Key` is the table's PrimaryKey.
template <class Cursor, class Row, class Key, class Index>
class DistinctCursor {
public:
    // `cursor` yields rows of the program's type, and must keep `table` alive. `position` is the position of Index in
    // the table. `whole` is the query's range, including any earlier pages.
    DistinctCursor(Cursor cursor, const Collection& table, std::size_t position, Range whole)
        : cursor_(std::move(cursor)), table_(&table), prefix_(&table.index_prefixes()[position]),
          whole_(std::move(whole)) {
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
            Result<Row> row = decode_value<Row>(cursor_.value());
            if (!row)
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

    Cursor cursor_;
    const Collection* table_;
    const std::string* prefix_;
    Range whole_;
    Result<void> status_{};
};

// Returns an index cursor that reads from `pinned`, a result of pin() in store_traits.hpp.
template <class Index, bool all, class Backend, class Pinned>
auto scan_index(const Backend& backend, Pinned pinned, const std::string& rows, Bytes placed, Range entries) {
    if constexpr (Provides<Backend, Capability::remote, Capability::multi_get>)
        return ReadAheadIndexCursor<Backend, Pinned, Index, all>(backend, std::move(pinned), rows, placed,
                                                                 std::move(entries));
    else
        return IndexCursor<Backend, Pinned, Index, all>(backend, std::move(pinned), rows, placed, std::move(entries));
}

} // namespace kvilt::collections
