// How the writer publishes range tombstones: with tables in the view, without tables beside the index.
// docs/decisions/0034-a-range-is-erased-by-one-record.md
#pragma once

#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/engine/state.hpp>

#include <algorithm>
#include <memory>
#include <new>
#include <utility>
#include <vector>

namespace kvilt::engine {

// The range tombstones of a staged frame. The caller holds the writer lock.
template <class P>
class StagedRanges {
public:
    explicit StagedRanges(State<P>& state) noexcept : state_(state) {}

    bool any() const noexcept { return next_ != nullptr; }

    // The next publish() has the tombstone. Scans can skip the range at once. Throws std::bad_alloc.
    [[gnu::noinline]] void stage(const LogRecord& record) {
        const RangeTombstonesPtr present = next_ != nullptr ? *tombstones_of(*next_) : published();
        const RangeTombstone added(record);
        const Sequence first_reader = std::min(state_.snapshots.oldest(), state_.published.load());
        RangeTombstonesPtr set(present == nullptr ? new RangeTombstones(std::vector{added})
                                                  : new RangeTombstones(*present, added, first_reader));
        state_.reserve_to_retire(0, 1);
        if (next_ == nullptr) next_ = copy_of_present(); // the last step that may fail
        *tombstones_of(*next_) = std::move(set);
        if constexpr (P::ordered)
            if (!added.to.empty()) {
                KVILT_TRY_BLOCK { state_.empty_ranges.extend(added.from, added.to, {added.sequence}); }
                KVILT_CATCH(const std::bad_alloc&) {} // then a scan has to find out
            }
    }

    // Call it before the sequence of the frame is published. Readers load that first, and the tombstones second. So who
    // reads at a tombstone finds it.
    [[gnu::noinline]] void publish() noexcept {
        state_.active->has_range_tombstones = true;
        if constexpr (P::tables)
            state_.publish_view(std::move(next_));
        else
            state_.set_range_tombstones(std::move(next_));
        state_.work_pending.store(true, std::memory_order_relaxed);
    }

    // The frame will not be published.
    void drop() noexcept {
        if (std::exchange(next_, nullptr) != nullptr) state_.empty_ranges.forget();
    }

private:
    using Next = std::conditional_t<P::tables, SuperVersion<P>, RangeTombstonesPtr>;

    static RangeTombstonesPtr* tombstones_of(SuperVersion<P>& view) noexcept { return &view.range_tombstones; }
    static RangeTombstonesPtr* tombstones_of(RangeTombstonesPtr& set) noexcept { return &set; }

    RangeTombstonesPtr published() const {
        if constexpr (P::tables) return state_.current_view().range_tombstones;
        const RangeTombstonesPtr* const present = state_.range_tombstones();
        return present == nullptr ? nullptr : *present;
    }

    std::unique_ptr<Next> copy_of_present() const {
        if constexpr (P::tables)
            return std::make_unique<SuperVersion<P>>(state_.current_view());
        else
            return std::make_unique<RangeTombstonesPtr>();
    }

    State<P>& state_;
    std::unique_ptr<Next> next_{};
};

} // namespace kvilt::engine
