// Scans within a transaction: merges the snapshot of the store with the transaction's own writes.
#pragma once

#include <kvilt/detail/txn/optimistic_commit.hpp>
#include <kvilt/detail/txn/write_set.hpp>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

namespace kvilt {

// The cursor of a TransactionBackend. Shows the state at its creation, whatever the transaction writes meanwhile, and
// records in the read set how far it has read. Use it only while the transaction runs. `Cursor` is the cursor of
// `Backend`: over all shards, or over `one_shard`.
//
// A transaction that drains a queue scans again and again behind the keys that it has erased. So a scan records long
// runs of such keys in the write set, and later scans skip them, as an engine's scans do
// (detail/engine/read/empty_ranges.hpp).
template <class Backend, class Cursor, bool one_shard>
class TransactionScan {
public:
    using Place = engine::ReadSet::Place;

    // The inputs of a scan: the store at the snapshot `at`, and the writes of the transaction as `own` sees them.
    struct Source {
        const Backend* backend;
        std::optional<typename Backend::ReadPoint> at;
        WriteSet* writes;
        WriteSet::Reader own;
    };

    TransactionScan(Source source, engine::ReadSet& reads, const Place& place, Range range)
        : source_(std::move(source)), reads_(&reads), place_(place), range_(std::move(range)) {}

    // Call it before the first next().
    void reverse() noexcept { reverse_ = !reverse_; }

    bool next() {
        const bool at_start = !stored_;
        if (at_start)
            begin();
        else if (shown_ != nullptr)
            step_own();
        else
            step_stored();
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

    Bytes key() const noexcept { return shown_ != nullptr ? Bytes(own_->first) : stored_->key(); }
    Bytes value() const noexcept { return shown_ != nullptr ? Bytes(*shown_->value) : stored_->value(); }
    Result<void> status() const { return stored_ ? stored_->status() : Result<void>(); }

private:
    using Entry = WriteSet::Writes::value_type;

    static constexpr std::size_t run_keys_min = 16; // passing fewer keys is cheaper than reopening the stored cursor

    // The own keys that one call of next() has passed. The scan has found nothing at or between them.
    struct Run {
        bool at_start = false; // nor before them
        std::size_t keys = 0;
        Bytes first{};
        Bytes last{};
    };

    bool before(Bytes a, Bytes b) const noexcept { return reverse_ ? b < a : a < b; }

    void begin() {
        const std::string& start = reverse_ && range_.to ? *range_.to : range_.from;
        read_ = reads_->add_range(place_, reverse_ ? Range{start, range_.to} : Range{start, start});
        empty_ = &source_.writes->empty_ranges(place_);
        Range rest = range_;
        seek_own(rest);
        if (const auto bound = bound_of_empty_start()) {
            rest = rest_from(*bound);
            seek_own(rest);
            skipped_ = true;
        }
        open_stored(std::move(rest));
    }

    // The far end of the empty range in which the scan begins, if there is one.
    std::optional<std::string> bound_of_empty_start() const {
        if (own_ == nullptr) return std::nullopt;
        if (!reverse_) return skip(range_.from, false);
        const auto end = skip(own_->first, false);
        return end && range_.to && *end >= *range_.to ? skip(own_->first, true) : std::nullopt;
    }
    std::optional<std::string> skip(Bytes key, bool reverse) const {
        return empty_->any() ? empty_->skip(key, {source_.own.at()}, reverse) : std::nullopt;
    }

    // The part of the range that the scan reaches after `bound`.
    Range rest_from(const std::string& bound) const {
        if (reverse_) return {range_.from, std::max(bound, range_.from)};
        return {range_.to ? std::min(bound, *range_.to) : bound, range_.to};
    }

    // Moves past the current own key, and past the empty range around it.
    void pass_own(Run& run) {
        if (run.keys++ == 0) run.first = own_->first;
        run.last = own_->first;
        const auto bound = skip(own_->first, reverse_);
        if (!bound) return step_own();
        Range rest = rest_from(*bound);
        seek_own(rest);
        if (stored_valid_ && !rest.contains(stored_->key())) open_stored(std::move(rest));
        skipped_ = true;
    }

    void remember(const Run& run) {
        if (source_.own.at() != source_.writes->last()) return; // the transaction may have put a key there since
        std::string from(reverse_ ? run.last : run.first);
        std::string to = WriteSet::EmptyRanges::after(reverse_ ? run.first : run.last);
        if (run.at_start && !reverse_) from = range_.from;
        if (run.at_start && reverse_ && range_.to) to = *range_.to;
        empty_->extend(from, to, {source_.own.at()});
    }

    void open_stored(Range range) {
        if constexpr (one_shard)
            stored_.emplace(source_.backend->scan_shard(*place_.shard, std::move(range), source_.at));
        else
            stored_.emplace(source_.backend->scan(std::move(range), source_.at, place_.rows));
        if (reverse_) stored_->reverse();
        step_stored();
    }

    void step_stored() {
        stored_valid_ = stored_->next();
        Range& read = reads_->range(place_, read_);
        if (!stored_valid_) {
            read = range_;
        } else if (reverse_) {
            read.from = stored_->key();
        } else {
            read.to->assign(stored_->key());
            read.to->push_back('\0');
        }
    }

    void seek_own(const Range& rest) {
        const auto& writes = source_.writes->writes();
        if (!reverse_)
            at_ = writes.lower_bound(rest.from);
        else
            at_ = rest.to ? writes.lower_bound(*rest.to) : writes.end();
        step_own();
    }

    void step_own() {
        const auto& writes = source_.writes->writes();
        own_ = nullptr;
        if (at_ == (reverse_ ? writes.begin() : writes.end())) return;
        const auto entry = reverse_ ? --at_ : at_++;
        if (range_.contains(entry->first)) own_ = &*entry;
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
    std::optional<Cursor> stored_{}; // opened by the first next()
    WriteSet::EmptyRanges* empty_ = nullptr;
    std::size_t read_ = 0;                   // the index of this scan's range in reads_
    WriteSet::Writes::const_iterator at_{};  // the boundary between own_ and the entry that follows it in scan order
    const Entry* own_ = nullptr;             // the next key of the write set within the range
    const WriteSet::Write* shown_ = nullptr; // set while the current entry comes from the write set
    bool stored_valid_ = false;
    bool skipped_ = false; // the current call of next() has skipped an empty range
    bool reverse_ = false;
};

} // namespace kvilt
