// Tells maintenance which SSTable records the memtables have made obsolete.
#pragma once

#include <kvilt/detail/engine/state.hpp>
#include <kvilt/table/concept.hpp>

#include <algorithm>

namespace kvilt::inline KVILT_ABI::detail::engine {

// Considers only the writes that every reader sees, up to the sequence number `until`.
template <class P>
class UnflushedWrites final : public table::detail::Unflushed {
    using Pin = typename Epochs<typename P::Threads>::Pin;

public:
    UnflushedWrites(State<P>& state, Sequence until)
        : state_(state), until_(std::min(until, state.snapshots.oldest())) {}

    [[KVILT_COLD]] bool may_overlap(const TableFile& file) const override {
        const Pin pin(state_.epochs);
        const SuperVersion<P>& view = state_.current_view();
        for (const auto* memtable = view.active; memtable != nullptr; memtable = view.older(memtable)) {
            if constexpr (P::ordered) {
                typename P::Index::Cursor cursor(memtable->index);
                cursor.seek(file.key_first);
                if (cursor.valid() && cursor.record()->key() <= file.key_last) return true;
            } else if (memtable->index.count() != 0) {
                return true;
            }
        }
        return view.range_tombstones != nullptr &&
               !view.range_tombstones->fragments(file.key_first, file.key_last, file.sequence_lowest).empty();
    }

    [[KVILT_COLD]] bool hides(Bytes key, Sequence sequence) const override {
        const Pin pin(state_.epochs);
        const SuperVersion<P>& view = state_.current_view();
        for (const auto* memtable = view.active; memtable != nullptr; memtable = view.older(memtable))
            if (const LogRecord* const newest = memtable->index.find(key))
                if (const Sequence newer = newest->sequence(); newer > sequence && newer <= until_) return true;
        return view.range_tombstones != nullptr && view.range_tombstones->hides(key, sequence, until_);
    }

private:
    State<P>& state_;
    Sequence until_;
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
