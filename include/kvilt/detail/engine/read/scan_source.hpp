// The inputs that a scan merges: memtables, viewed at one sequence, and sorted runs.
#pragma once

#include <kvilt/detail/engine/state.hpp>

#include <optional>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::engine {

// Returns the version of a key that a reader at `at` sees or, if there is none, the newest one, which Scan then skips.
// A source must not skip that key itself: it does not know where the scan ends, and might pass any number of new keys.
[[KVILT_ALWAYS_INLINE]] inline const LogRecord* version_for_scan(const LogRecord& newest, Sequence at) noexcept {
    const LogRecord* const seen = newest.visible(at);
    return seen != nullptr ? seen : &newest;
}

// A Merge source that yields one record per key, as of sequence `at` in a log-only store, whose index lives as long as
// the store. The steps of a scan may be hours apart, so between steps it protects only the segments of its last two
// records.
//
// Each step holds an epoch pin. Index nodes may be freed between steps, so if anything has been retired since the last
// step, the cursor seeks back to its last key.
template <class P>
class ReseekingCursor {
public:
    ReseekingCursor(State<P>& state, Sequence at)
        : state_(&state), cursor_(state.active->index), hazard_(state.hazard_pointers), at_(at) {}

    void seek(Bytes key) {
        step([&] { cursor_.seek(key); });
    }
    void seek_first() {
        step([&] { cursor_.seek_first(); });
    }
    void next() {
        step([&] {
            if (!changed_) return cursor_.next();
            cursor_.seek(record_.key);
            if (cursor_.valid() && cursor_.record()->key() == record_.key) cursor_.next();
        });
    }
    void seek_before(Bytes key) {
        step([&] { cursor_.seek_before(key); });
    }
    void seek_last() {
        step([&] { cursor_.seek_last(); });
    }
    void previous() {
        step([&] { changed_ ? cursor_.seek_before(record_.key) : cursor_.previous(); });
    }
    bool valid() const noexcept { return valid_; }
    const Record& record() const noexcept { return record_; }
    Result<void> status() const { return {}; }

private:
    template <class Move>
    void step(Move move) {
        const typename Epochs<typename P::Threads>::Pin pin(state_->epochs);
        const ReclaimEpoch now = state_->epochs.now();
        changed_ = std::exchange(epoch_, now) != now;
        move();
        valid_ = cursor_.valid();
        if (!valid_) return;
        const LogRecord* const version = version_for_scan(*cursor_.record(), at_);
        hazard_.protect(version);
        record_ = version->record();
    }

    State<P>* state_;
    typename P::Index::Cursor cursor_;
    typename HazardPointers<typename P::Threads>::HazardPointer hazard_;
    Sequence at_;
    ReclaimEpoch epoch_ = 0; // the epoch at the start of the last step
    bool changed_ = false;
    bool valid_ = false;
    Record record_{};
};

// A Merge source that yields one record per key from a memtable, as of sequence `at`.
template <class Index>
class MemTableCursor {
public:
    MemTableCursor(const Index& index, Sequence at) : cursor_(index), at_(at) {}

    void seek(Bytes key) {
        cursor_.seek(key);
        load();
    }
    void seek_first() {
        cursor_.seek_first();
        load();
    }
    void next() {
        cursor_.next();
        load();
    }
    void seek_before(Bytes key) {
        cursor_.seek_before(key);
        load();
    }
    void seek_last() {
        cursor_.seek_last();
        load();
    }
    void previous() {
        cursor_.previous();
        load();
    }
    bool valid() const noexcept { return valid_; }
    const Record& record() const noexcept { return record_; }
    Result<void> status() const { return {}; }

private:
    void load() {
        valid_ = cursor_.valid();
        if (valid_) record_ = version_for_scan(*cursor_.record(), at_)->record();
    }

    typename Index::Cursor cursor_;
    Sequence at_;
    Record record_{};
    bool valid_ = false;
};

// A Merge source for an LSM store, which wraps either a memtable or a run. It may be moved only before its first seek.
template <class Index, class RunCursor>
class MemTableOrRun {
public:
    explicit MemTableOrRun(MemTableCursor<Index> cursor) : memtable_(std::move(cursor)) {}
    template <class Tables, class Version>
    MemTableOrRun(const Tables& tables, const Version& version, std::size_t run, [[maybe_unused]] Sequence at)
        : run_(tables, version, run) {
        if constexpr (requires { run_.skip_files_after(at); }) run_.skip_files_after(at);
    }

    void seek(Bytes key) {
        move([key](auto& cursor) { cursor.seek(key); });
    }
    // seek() split into three steps; see detail/table/tables.hpp.
    void seek_index(Bytes key) {
        if (!memtable_) run_.seek_index(key);
    }
    void seek_block(Bytes key) { memtable_ ? memtable_->seek(key) : run_.seek_block(key); }
    void seek_entry(Bytes key) {
        if (memtable_) return remember(*memtable_);
        run_.seek_entry(key);
        remember(run_);
    }
    void seek_first() {
        move([](auto& cursor) { cursor.seek_first(); });
    }
    [[KVILT_ALWAYS_INLINE]] void next() {
        if (memtable_) return next_in_memtable();
        run_.next();
        remember(run_);
    }
    void seek_before(Bytes key) {
        move([key](auto& cursor) { cursor.seek_before(key); });
    }
    void seek_last() {
        move([](auto& cursor) { cursor.seek_last(); });
    }
    void previous() {
        move([](auto& cursor) { cursor.previous(); });
    }
    const Record* peek_next(bool forwards) { return memtable_ ? nullptr : run_.peek_next(forwards); }

    // Only for table::Lsm: see TableReader::Cursor.
    bool is_at_block_start() const noexcept { return !memtable_ && run_.is_at_block_start(); }
    std::uint64_t skip_live_blocks(Bytes end, Sequence at, std::uint64_t steps_max) {
        const std::uint64_t steps = run_.skip_live_blocks(end, at, steps_max);
        remember(run_);
        return steps;
    }

    // The SSTable of the current record, or null in a memtable. Only for table::Lsm.
    const TableFile* file() const noexcept { return memtable_ ? nullptr : &run_.file(); }

    bool valid() const noexcept { return record_ != nullptr; }
    const Record& record() const noexcept { return *record_; }
    Result<void> status() const { return memtable_ ? memtable_->status() : run_.status(); }

private:
    template <class Move>
    [[KVILT_ALWAYS_INLINE]] void move(Move step) {
        if (memtable_) {
            step(*memtable_);
            remember(*memtable_);
        } else {
            step(run_);
            remember(run_);
        }
    }
    [[KVILT_NOINLINE]] void next_in_memtable() {
        memtable_->next();
        remember(*memtable_);
    }
    template <class Cursor>
    [[KVILT_ALWAYS_INLINE]] void remember(const Cursor& cursor) {
        record_ = cursor.valid() ? &cursor.record() : nullptr;
    }

    const Record* record_ = nullptr; // saves every access a test for the kind of source; null if there is no record
    std::optional<MemTableCursor<Index>> memtable_{}; // empty for a run
    RunCursor run_{};
};

template <class P>
struct ScanSourceOf {
    using type = ReseekingCursor<P>;
};

template <class P>
    requires P::tables
struct ScanSourceOf<P> {
    using type = MemTableOrRun<typename P::Index, typename TablesOf<P>::type::Cursor>;
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
