// Scans within a transaction: merges the snapshot of the store with the transaction's own writes.
#pragma once

#include <kvilt/backend/backend.hpp>
#include <kvilt/detail/backend/cursor.hpp>
#include <kvilt/detail/txn/write_set.hpp>

#include <optional>
#include <string>
#include <utility>

namespace kvilt::detail {

// The detail::Cursor of a TransactionBackend. Shows the state at its creation, whatever the transaction writes
// meanwhile. Use it only while the transaction runs. `Cursor` is the cursor of `Backend`: over all shards, or over
// `one_shard`.
//
// Each pass adds one range to the read set: from where the pass started through the last entry that it returned, or to
// the end if it got there. Keys that a seek jumps over were not observed, and are not in the read set.
//
// A transaction that drains a queue scans again and again behind the keys that it has erased. So a scan records long
// runs of such keys in the write set, and later scans skip them, as an engine's scans do
// (detail/engine/read/empty_ranges.hpp).
template <class Backend, class Cursor, bool one_shard>
class TransactionScan : public CursorBase<TransactionScan<Backend, Cursor, one_shard>> {
public:
    using Place = engine::ReadSet::Place;

    // The inputs of a scan: the store at the snapshot `at`, and the writes of the transaction as `own` sees them.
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

    Bytes key() const noexcept { return shown_ != nullptr ? Bytes(own_->first) : stored_->key(); }
    Bytes value() const noexcept { return shown_ != nullptr ? Bytes(*shown_->value) : stored_->value(); }
    Result<void> status() const { return stored_ ? stored_->status() : Result<void>(); }

private:
    friend CursorBase<TransactionScan>;
    using Direction = detail::Direction;
    using Entry = WriteSet::Writes::value_type;

    static constexpr std::size_t run_keys_min = 16; // passing fewer keys is cheaper than a seek of the stored cursor

    // The own keys that one step has passed. The scan has found nothing at or between them.
    struct Run {
        bool at_start = false; // nor before them
        std::size_t keys = 0;
        Bytes first{};
        Bytes last{};
    };

    bool reverse() const noexcept { return direction_ == Direction::backward; }
    bool before(Bytes a, Bytes b) const noexcept { return reverse() ? b < a : a < b; }

    // Without a gap, the stored cursor is new or has run off the end at which this pass starts.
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
        shown_ != nullptr ? step_own() : step_stored();
        return record_read(find_entry(false));
    }

    // Moves to the next entry of either input, unless the transaction has erased it.
    bool find_entry(bool at_start) {
        shown_ = nullptr;
        Run run{.at_start = at_start};
        while (own_ != nullptr && !(stored_valid_ && before(stored_->key(), own_->first))) {
            const WriteSet::Write* const write = own_write();
            if (stored_valid_ && stored_->key() == own_->first) {
                if (write == nullptr) { // the stored entry counts
                    step_own();
                    break;
                }
                step_stored();
            }
            if (!stored_valid_ && !stored_->status()) return false;
            if (write != nullptr && write->value) {
                shown_ = write;
                break;
            }
            pass_own(run);
        }
        if (run.keys >= run_keys_min || (run.keys != 0 && skipped_)) remember(run);
        skipped_ = false;
        return shown_ != nullptr || stored_valid_;
    }

    // Updates the range of this pass in the read set, and returns `found`.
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
        return found;
    }

    // The far end of the empty range in which the pass begins, if there is one.
    std::optional<std::string> bound_of_empty_start() const {
        if (own_ == nullptr) return std::nullopt;
        if (!reverse()) return skip(pass_.from, false);
        const auto end = skip(own_->first, false);
        return end && pass_.to && *end >= *pass_.to ? skip(own_->first, true) : std::nullopt;
    }
    std::optional<std::string> skip(Bytes key, bool backward) const {
        return empty_->any() ? empty_->skip(key, {source_.own.at()}, backward) : std::nullopt;
    }

    // Moves past the current own key, and past the empty range around it.
    void pass_own(Run& run) {
        if (run.keys++ == 0) run.first = own_->first;
        run.last = own_->first;
        const auto bound = skip(own_->first, reverse());
        if (!bound) return step_own();
        seek_own(*bound);
        if (stored_valid_ && (stored_->key() < *bound) != reverse()) { // it is inside the empty range
            stored_->seek(*bound);
            step_stored();
        }
        skipped_ = true;
    }

    void remember(const Run& run) {
        if (source_.own.at() != source_.writes->last()) return; // the transaction may have put a key there since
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

    void step_stored() { stored_valid_ = step(*stored_, direction_); }

    // Moves to the first own key of this pass beyond the gap before the key `gap`, or beyond the end of all keys.
    void seek_own(std::optional<Bytes> gap) {
        const auto& writes = source_.writes->writes();
        at_ = gap ? writes.lower_bound(*gap) : writes.end();
        step_own();
    }

    void step_own() {
        const auto& writes = source_.writes->writes();
        own_ = nullptr;
        if (at_ == (reverse() ? writes.begin() : writes.end())) return;
        const auto entry = reverse() ? --at_ : at_++;
        if (pass_.contains(entry->first)) own_ = &*entry;
    }

    // The version of the current own key that belongs to this scan, or null.
    const WriteSet::Write* own_write() const {
        if (place_.rows == KeySpace::user && is_row_key(own_->first)) return nullptr;
        if constexpr (one_shard)
            if (source_.backend->shard_index(own_->first) != *place_.shard) return nullptr;
        return WriteSet::visible(own_->second, source_.own.at());
    }

    Source source_;
    engine::ReadSet* reads_;
    Place place_;
    Range range_;
    Range pass_{};                   // the part of range_ that the current pass covers
    std::optional<Cursor> stored_{}; // over range_; opened by the first step
    WriteSet::EmptyRanges* empty_ = nullptr;
    engine::ReadSet::RangeRef read_{};       // what the current pass has observed
    WriteSet::Writes::const_iterator at_{};  // the boundary between own_ and the entry that follows it in scan order
    const Entry* own_ = nullptr;             // the next key of the write set within the pass
    const WriteSet::Write* shown_ = nullptr; // set while the current entry comes from the write set
    bool stored_valid_ = false;
    bool skipped_ = false; // the current step has skipped an empty range
    Direction direction_ = Direction::forward;
};

} // namespace kvilt::detail
