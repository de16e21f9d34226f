// A cursor that reads the entries of an index, and looks up the row for each.
#pragma once

#include <kvilt/detail/backend/cursor.hpp>
#include <kvilt/detail/collections/backend_access.hpp>
#include <kvilt/detail/collections/index_entry.hpp>
#include <kvilt/detail/database/erased_backend.hpp>
#include <kvilt/front/snapshot.hpp>

#include <algorithm>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

// A detail::Cursor over a key that may exist. It reads a unique index with one point lookup, which unlike a seek is
// answered by the SSTables' filters.
class LookupCursor : public detail::CursorBase<LookupCursor> {
public:
    // The cursor is empty unless `range` contains `key`.
    template <class Backend>
    LookupCursor(const Backend& backend, std::string key, const Range& range, ReadAtOf<Backend> at)
        : key_(std::move(key)) {
        static_assert(detail::Cursor<LookupCursor>);
        if (range.contains(key_)) found_ = detail::read_stored(backend, key_, at, stored_);
    }

    Bytes key() const noexcept { return key_; }
    Bytes value() const noexcept { return stored_.value; }
    Result<void> status() const {
        KVILT_TRY(found_);
        return {};
    }

private:
    friend detail::CursorBase<LookupCursor>;

    bool start(detail::Direction direction, std::optional<Bytes> gap) const {
        return *found_ && (!gap || (key_ >= *gap) == (direction == detail::Direction::forward));
    }
    static bool advance(detail::Direction) noexcept { return false; }

    std::string key_;
    detail::StoredValue stored_{};
    Result<bool> found_ = false;
};

// The part of an IndexCursor that does not depend on its types: a batch of entries with their rows.
class IndexBatch {
public:
    struct Found {
        std::string entry{};
        std::string row_key{};
        std::string row{};
        bool has_row = false;
    };

    // `rows_max` is the number of rows after which the caller is expected to stop. In a remote store, the first batch
    // also reads the table's catalogue entry under `entry_key`, which saves a round trip.
    IndexBatch(Capabilities store, std::size_t rows_max, Bytes entry_key) noexcept
        : first_size_(store.has(Trait::remote) ? 16 : 1),
          size_max_(store.has(Trait::remote)           ? 128
                    : store.has(Trait::in_transaction) ? 1 // an unused entry would only cause conflicts
                                                       : 32),
          rows_left_(rows_max), entry_key_(store.has(Trait::remote) ? entry_key : Bytes()) {}

    const Found& current() const noexcept { return found_[at_]; }
    bool empty() const noexcept { return size_ == 0; }
    const std::optional<std::string>& catalogue_entry() const noexcept { return catalogue_entry_; }
    // Returns false at the end of the batch.
    bool advance() noexcept { return ++at_ < size_; }

    // Starts the next batch. The first one of a pass is small, because the size of the rows is not known yet.
    void restart(bool is_first) noexcept {
        constexpr std::size_t bytes_max = 1_MiB;
        rows_left_ -= std::min(rows_left_, size_);
        wanted_ = is_first ? first_size_ : std::clamp<std::size_t>(bytes_max / row_bytes_max_, 1, size_max_);
        if (rows_left_ != 0) wanted_ = std::min(wanted_, rows_left_);
        at_ = size_ = 0;
    }
    bool wants_more() const noexcept { return size_ < wanted_; }

    // Adds an entry, and returns its row's key, which so far is only `prefix`.
    std::string& add(Bytes entry, Bytes prefix) {
        if (size_ == found_.size()) found_.resize(wanted_);
        Found& found = found_[size_++];
        found.entry = entry;
        found.row_key.reserve(63); // most keys then allocate once
        found.has_row = false;
        return found.row_key = prefix;
    }

    std::span<const Bytes> keys_to_read() {
        keys_.resize(size_);
        for (std::size_t n = 0; n < size_; ++n) keys_[n] = found_[n].row_key;
        if (!entry_key_.empty()) keys_.push_back(std::exchange(entry_key_, {}));
        return keys_;
    }

    // The callback of read_many().
    void operator()(std::size_t n, const Record& row) {
        if (n == size_) [[unlikely]] {
            catalogue_entry_ = row.cell.value;
            return;
        }
        found_[n].row = row.cell.value;
        found_[n].has_row = true;
        row_bytes_max_ = std::max(row_bytes_max_, row.cell.value.size());
    }

    [[KVILT_COLD]] static Result<void> missing_row() {
        return failure(Errc::corruption, "read by index",
                       "an index entry points to a missing row: call verify() on the table");
    }

private:
    std::size_t first_size_;
    std::size_t size_max_;
    std::size_t rows_left_;
    Bytes entry_key_; // empty unless it is still to be read
    std::optional<std::string> catalogue_entry_{};
    std::size_t row_bytes_max_ = 1;
    std::size_t wanted_ = 0;
    std::size_t size_ = 0;
    std::size_t at_ = 0;
    std::vector<Found> found_{}; // never shrinks, so that the strings keep their memory
    std::vector<Bytes> keys_{};
};

// A detail::Cursor whose keys are index keys and whose values are the rows they point to, read from one snapshot. It
// fetches rows in batches, so that their cache misses, device reads or round trips overlap. `Entries` is a cursor over
// the index, and `Pinned` a result of pin() in store_traits.hpp.
template <class Backend, class Pinned, class Entries, class Index>
class IndexCursor : public detail::CursorBase<IndexCursor<Backend, Pinned, Entries, Index>> {
public:
    // `rows` is the key prefix of the table's rows, and `entry_key` the key of its catalogue entry. Both must outlive
    // the cursor. open(ReadAt) returns the entries.
    template <class Open>
    IndexCursor(const Backend& backend, Pinned pinned, Bytes rows, Bytes entry_key, std::size_t rows_max, Open open)
        : backend_(&backend), rows_(rows), pinned_(std::move(pinned)), entries_(open(pinned_.at())),
          batch_(detail::actual_capabilities(backend), rows_max, entry_key) {
        static_assert(detail::Cursor<IndexCursor>);
    }

    Bytes key() const noexcept { return batch_.current().entry; }
    Bytes value() const noexcept { return batch_.current().row; }
    Result<void> status() const { return status_; }

    using IndexTag = void;
    std::string row_key() const { return batch_.current().row_key; }
    std::optional<std::string> catalogue_entry(Bytes) const { return batch_.catalogue_entry(); }

private:
    friend detail::CursorBase<IndexCursor>;

    bool start(detail::Direction direction, std::optional<Bytes> gap) {
        if (gap) entries_.seek(*gap);
        return read_batch(direction, true) && has_row();
    }
    bool advance(detail::Direction direction) {
        return (batch_.advance() || read_batch(direction, false)) && has_row();
    }

    bool has_row() {
        if (!batch_.current().has_row) status_ = IndexBatch::missing_row();
        return batch_.current().has_row;
    }

    bool read_batch(detail::Direction direction, bool is_first) {
        for (batch_.restart(is_first); batch_.wants_more() && detail::step(entries_, direction);) {
            std::string& row_key = batch_.add(entries_.key(), rows_);
            Index::append_row_key(row_key, entries_.key(), entries_.value()); // a corrupt entry leads to no row
        }
        status_ = entries_.status();
        const std::span<const Bytes> keys = batch_.keys_to_read();
        if (!status_ || keys.empty()) return false;
        status_ = detail::read_many(*backend_, keys, pinned_.at(), batch_);
        return status_.has_value() && !batch_.empty();
    }

    const Backend* backend_;
    Bytes rows_;
    Pinned pinned_;
    Entries entries_;
    IndexBatch batch_;
    Result<void> status_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::collections
