// The sources that a scan merges: memtables, each as it was at one sequence, and runs.
#pragma once

#include <kvilt/detail/engine/read/reseeking_cursor.hpp>
#include <kvilt/detail/engine/state.hpp>

#include <optional>
#include <utility>

namespace kvilt::engine {

// A memtable as it was at one sequence, with one record for each key; a Source for Merge.
template <class P>
class MemTableCursor {
public:
    MemTableCursor(const MemTableInstance<P>& memtable, Sequence at) : cursor_(memtable.index), at_(at) {}

    void seek(Bytes key) {
        cursor_.seek(key);
        skip_unseen(true);
    }
    void seek_first() {
        cursor_.seek_first();
        skip_unseen(true);
    }
    void next() {
        cursor_.next();
        skip_unseen(true);
    }
    void seek_before(Bytes key) {
        cursor_.seek_before(key);
        skip_unseen(false);
    }
    void seek_last() {
        cursor_.seek_last();
        skip_unseen(false);
    }
    void previous() {
        cursor_.previous();
        skip_unseen(false);
    }
    bool valid() const noexcept { return valid_; }
    const Record& record() const noexcept { return record_; }
    Result<void> status() const { return {}; }

private:
    void skip_unseen(bool forwards) {
        for (valid_ = false; cursor_.valid(); forwards ? cursor_.next() : cursor_.previous()) {
            const LogRecord* const seen = cursor_.record()->visible(at_);
            if (seen == nullptr) continue;
            record_ = seen->record();
            valid_ = true;
            return;
        }
    }

    typename P::Index::Cursor cursor_;
    Sequence at_;
    Record record_{};
    bool valid_ = false;
};

template <class P>
struct ScanSourceOf {
    using type = ReseekingCursor<P>;
};

// A memtable or a run.
template <class P>
    requires P::tables
struct ScanSourceOf<P> {
    using RunCursor = typename TablesOf<P>::type::Cursor;

    class type {
    public:
        explicit type(MemTableCursor<P> cursor) : memtable_(std::move(cursor)) {}
        template <class Tables, class Version>
        type(const Tables& tables, const Version& version, std::size_t run) : run_(tables, version, run) {}

        void seek(Bytes key) { memtable_ ? memtable_->seek(key) : run_.seek(key); }
        // seek() in three steps: see table/concept.hpp.
        void seek_index(Bytes key) {
            if (!memtable_) run_.seek_index(key);
        }
        void seek_block(Bytes key) { memtable_ ? memtable_->seek(key) : run_.seek_block(key); }
        void seek_entry(Bytes key) {
            if (!memtable_) run_.seek_entry(key);
        }
        void seek_first() { memtable_ ? memtable_->seek_first() : run_.seek_first(); }
        void next() { memtable_ ? memtable_->next() : run_.next(); }
        void seek_before(Bytes key) { memtable_ ? memtable_->seek_before(key) : run_.seek_before(key); }
        void seek_last() { memtable_ ? memtable_->seek_last() : run_.seek_last(); }
        void previous() { memtable_ ? memtable_->previous() : run_.previous(); }
        const Record* peek_next(bool forwards) { return memtable_ ? nullptr : run_.peek_next(forwards); }

        bool valid() const { return memtable_ ? memtable_->valid() : run_.valid(); }
        const Record& record() const { return memtable_ ? memtable_->record() : run_.record(); }
        Result<void> status() const { return memtable_ ? memtable_->status() : run_.status(); }

    private:
        std::optional<MemTableCursor<P>> memtable_{}; // empty for a run
        RunCursor run_{};
    };
};

} // namespace kvilt::engine
