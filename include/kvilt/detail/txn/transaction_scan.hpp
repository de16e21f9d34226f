// Scans inside a transaction, which merge the store's snapshot with the transaction's own writes.
#pragma once

#include <kvilt/backend/backend.hpp>
#include <kvilt/detail/backend/cursor.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/txn/write_set.hpp>

#include <optional>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail {

// The detail::Cursor of a TransactionBackend. It shows the state at the time of its creation, even if the transaction
// writes more afterwards, and it must not be used after the transaction ends. `Cursor` is the underlying backend's
// cursor, over a single shard if `one_shard` is set and over all shards otherwise.
//
// Each pass adds one range to the read set. The range extends from the start of the pass through the last entry
// returned, or to the end of the scan if the pass got that far. Keys that a seek jumps over were not observed, so they
// are not included.
//
// A transaction that drains a queue would otherwise rescan the keys that it has erased on every iteration. A scan
// therefore records long runs of erased keys in the write set so that later scans can skip them, just as the engine
// does (detail/engine/read/empty_ranges.hpp).
template <class Backend, class Cursor, bool one_shard>
class TransactionScan : public CursorBase<TransactionScan<Backend, Cursor, one_shard>> {
public:
    using Place = engine::ReadSet::Place;

    // The two inputs of a scan: the store as of snapshot `at`, and the transaction's writes as of `own`.
    struct Source {
        const Backend* backend;
        typename Backend::ReadPoint at;
        WriteSet* writes;
        WriteSet::Reader own;
    };

    TransactionScan(Source source, engine::ReadSet& reads, const Place& place, Range range)
        : source_(std::move(source)), reads_(&reads), place_(place), range_(std::move(range)) {
        static_assert(detail::Cursor<TransactionScan>);
    }

    Bytes key() const noexcept { return shown_ != nullptr ? shown_->key() : stored_->key(); }
    Bytes value() const noexcept { return shown_ != nullptr ? shown_->value() : stored_->value(); }
    Result<void> status() const { return stored_ ? stored_->status() : Result<void>(); }

private:
    friend CursorBase<TransactionScan>;
    using Direction = detail::Direction;

    static constexpr std::size_t run_keys_min = 16; // for fewer keys, stepping is cheaper than a seek

    // Consecutive write-set keys that the scan skipped in a single step. The range they span has no visible entries.
    struct Run {
        bool at_start = false; // the scan found no entry before these keys either
        std::size_t keys = 0;
        Bytes first{};
        Bytes last{};
    };

    bool reverse() const noexcept { return direction_ == Direction::backward; }
    bool before(Bytes a, Bytes b) const noexcept { return reverse() ? b < a : a < b; }

    // Starts a pass. Without a `gap`, the store's cursor is not repositioned, so it must be new or already at the end
    // of the range where the pass starts.
    bool start(Direction direction, std::optional<Bytes> gap) {
        if (!stored_) open_stored();
        direction_ = direction;
        pass_ = remainder(range_, direction, gap);
        read_ = reads_->add_range(place_, pass_);
        empty_ = &source_.writes->empty_ranges(place_);
        seek_own(reverse() ? std::optional<Bytes>(pass_.to) : pass_.from);
        const auto bound = bound_of_empty_start();
        skipped_ = bound.has_value();
        if (bound) seek_own(*bound);
        if (bound || gap) stored_->seek(bound ? Bytes(*bound) : *gap);
        step_stored();
        return record_read(find_entry(true));
    }

    bool advance(Direction) {
        KVILT_ASSERT(shown_ != nullptr || stored_valid_);
        shown_ != nullptr ? step_own() : step_stored();
        return record_read(find_entry(false));
    }

    // Moves to the next entry from either input, skipping keys that the transaction has erased.
    bool find_entry(bool at_start) {
        shown_ = nullptr;
        Run run{.at_start = at_start};
        while (has_own() && !(stored_valid_ && before(stored_->key(), own_key()))) {
            const LogRecord* const write = own_write();
            if (stored_valid_ && stored_->key() == own_key()) {
                if (write == nullptr) { // no visible write, so use the stored entry
                    step_own();
                    break;
                }
                step_stored();
            }
            if (!stored_valid_ && !stored_->status()) return false;
            if (write != nullptr && write->kind() == RecordKind::put) {
                shown_ = write;
                break;
            }
            pass_own(run);
        }
        if (run.keys >= run_keys_min || (run.keys != 0 && skipped_)) remember(run);
        skipped_ = false;
        return shown_ != nullptr || stored_valid_;
    }

    // Updates this pass's range in the read set, and returns `found`.
    bool record_read(bool found) {
        Range& read = read_.get();
        if (!found) {
            read = pass_;
        } else if (reverse()) {
            read.from = key();
        } else {
            read.to = key();
            read.to->push_back('\0');
        }
        KVILT_ASSERT(!found || !pass_.contains(key()) || read.contains(key())); // the commit validates what was seen
        return found;
    }

    // If the pass starts inside a known empty range, returns the far end of that range.
    std::optional<std::string> bound_of_empty_start() const {
        if (!has_own()) return std::nullopt;
        if (!reverse()) return skip(pass_.from, false);
        const auto end = skip(own_key(), false);
        return end && pass_.to && *end >= *pass_.to ? skip(own_key(), true) : std::nullopt;
    }
    std::optional<std::string> skip(Bytes key, bool backward) const {
        return empty_->any() ? empty_->skip(key, {source_.own.at()}, backward) : std::nullopt;
    }

    // Moves past the current write-set key and any empty range around it.
    void pass_own(Run& run) {
        if (run.keys++ == 0) run.first = own_key();
        run.last = own_key();
        const auto bound = skip(own_key(), reverse());
        if (!bound) return step_own();
        seek_own(*bound);
        if (stored_valid_ && (stored_->key() < *bound) != reverse()) { // the stored cursor is inside the empty range
            stored_->seek(*bound);
            step_stored();
        }
        skipped_ = true;
    }

    void remember(const Run& run) {
        // If the transaction has written anything since this scan was created, the range may no longer be empty.
        if (source_.own.at() != source_.writes->last()) return;
        std::string from(reverse() ? run.last : run.first);
        std::string to = WriteSet::EmptyRanges::after(reverse() ? run.first : run.last);
        if (run.at_start && !reverse()) from = pass_.from;
        if (run.at_start && reverse() && pass_.to) to = *pass_.to;
        empty_->extend(from, to, {source_.own.at()});
    }

    void open_stored() {
        if constexpr (one_shard)
            stored_.emplace(source_.backend->shard_cursor(*place_.shard, range_, {&source_.at}));
        else
            stored_.emplace(source_.backend->cursor(range_, {&source_.at}, place_.rows));
    }

    void step_stored() { stored_valid_ = detail::step(*stored_, direction_); }

    // Seeks within the write set. A forward scan moves to the first key at or after `gap`, and a reverse scan moves to
    // the last key before it. If `gap` is std::nullopt, it stands for the position after the last key.
    void seek_own(std::optional<Bytes> gap) {
        own_keys_ = &source_.writes->sorted_keys();
        at_ = gap ? own_keys_->lower_bound(*gap) : own_keys_->end();
        step_own();
    }

    void step_own() {
        own_ = KeyIndex::none;
        if (at_ == (reverse() ? own_keys_->begin() : own_keys_->end())) return;
        const WriteSet::Number next = *(reverse() ? --at_ : at_++);
        if (pass_.contains(source_.writes->key(next))) own_ = next;
    }

    bool has_own() const noexcept { return own_ != KeyIndex::none; }
    Bytes own_key() const noexcept { return source_.writes->key(own_); }

    // Returns the version of the current write-set key that this scan sees, or null.
    const LogRecord* own_write() const {
        if (place_.rows == KeySpace::user && is_row_key(own_key())) return nullptr;
        if constexpr (one_shard)
            if (source_.backend->shard_index(own_key()) != *place_.shard) return nullptr;
        return source_.writes->visible(own_, source_.own.at());
    }

    Source source_;
    engine::ReadSet* reads_;
    Place place_;
    Range range_;
    Range pass_{};                   // the part of range_ that the current pass covers
    std::optional<Cursor> stored_{}; // covers range_; opened on the first step
    WriteSet::EmptyRanges* empty_ = nullptr;
    engine::ReadSet::RangeRef read_{}; // the range that the current pass has observed
    const WriteSet::SortedKeys* own_keys_ = nullptr;
    // The position in the write set: the boundary between own_ and the next entry in scan order.
    WriteSet::SortedKeys::const_iterator at_{};
    WriteSet::Number own_ = KeyIndex::none; // the next key of the write set within the pass
    const LogRecord* shown_ = nullptr;      // set while the current entry comes from the write set
    bool stored_valid_ = false;
    bool skipped_ = false; // the current step has skipped an empty range
    Direction direction_ = Direction::forward;
};

} // namespace kvilt::inline KVILT_ABI::detail
