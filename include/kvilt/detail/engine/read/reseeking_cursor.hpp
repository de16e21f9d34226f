// The cursor of a scan in a store without tables, whose index lives as long as the store. Between two steps, which may
// be hours apart, it keeps nothing from being freed but the segments of two records.
#pragma once

#include <kvilt/detail/engine/state.hpp>

namespace kvilt::engine {

// The records that a snapshot at `at` sees; a Source for Merge. Each step holds an epoch pin. Between steps, nodes of
// the index may be freed: if anything was retired since the last step, the cursor seeks its last key again.
template <class P>
class ReseekingCursor {
public:
    ReseekingCursor(State<P>& state, Sequence at)
        : state_(&state), cursor_(state.active->index), hazard_(state.hazard_pointers), at_(at) {}

    void seek(Bytes key) {
        step(true, [&] { cursor_.seek(key); });
    }
    void seek_first() {
        step(true, [&] { cursor_.seek_first(); });
    }
    void next() {
        step(true, [&] {
            if (!changed_) return cursor_.next();
            cursor_.seek(record_.key);
            if (cursor_.valid() && cursor_.record()->key() == record_.key) cursor_.next();
        });
    }
    void seek_before(Bytes key) {
        step(false, [&] { cursor_.seek_before(key); });
    }
    void seek_last() {
        step(false, [&] { cursor_.seek_last(); });
    }
    void previous() {
        step(false, [&] { changed_ ? cursor_.seek_before(record_.key) : cursor_.previous(); });
    }
    bool valid() const noexcept { return valid_; }
    const Record& record() const noexcept { return record_; }
    Result<void> status() const { return {}; }

private:
    template <class Move>
    void step(bool forwards, Move move) {
        const typename Epochs<typename P::Threads>::Pin pin(state_->epochs);
        const ReclaimEpoch now = state_->epochs.now();
        changed_ = std::exchange(epoch_, now) != now;
        move();
        for (valid_ = false; cursor_.valid(); forwards ? cursor_.next() : cursor_.previous()) {
            const LogRecord* const seen = cursor_.record()->visible(at_);
            if (seen == nullptr) continue;
            hazard_.protect(seen);
            record_ = seen->record();
            valid_ = true;
            return;
        }
    }

    State<P>* state_;
    typename P::Index::Cursor cursor_;
    typename HazardPointers<typename P::Threads>::HazardPointer hazard_;
    Sequence at_;
    ReclaimEpoch epoch_ = 0; // when the last step began
    bool changed_ = false;
    bool valid_ = false;
    Record record_{};
};

} // namespace kvilt::engine
