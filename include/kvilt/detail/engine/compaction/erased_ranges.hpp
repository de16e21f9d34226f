// Tracks range tombstones for flushes and compactions.
// docs/decisions/0034-delete-key-ranges-with-range-tombstones.md
#pragma once

#include <kvilt/core/storage/range_tombstones.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/engine/state.hpp>

#include <algorithm>
#include <new>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// Marks the manifest so that builds without range tombstone support refuse to open the store. Must be called before
// each commit of range tombstones. The mark is durable on return.
template <class P>
    requires P::on_disk
Result<void> begin_range_tombstones(State<P>& state) {
    if constexpr (P::tables && P::durable) state.space.announce_drop();
    if (state.may_erase_ranges.load()) return {};
    KVILT_TRY(state.health.check_writable());
    const detail::MutexLock lock(state.maintainer);
    if (state.may_erase_ranges.load()) return {};
    ManifestState next = state.manifest().state();
    next.formats.emplace_back(range_tombstone_format, "1");
    KVILT_TRY(state.rewrite_manifest(next));
    state.options.formats.emplace_back(range_tombstone_format, "1");
    state.may_erase_ranges.store(true);
    return {};
}

// A range tombstone starts out in the WAL with the other records of its memtable, and moves to the manifest when that
// memtable is flushed. It is removed from the manifest and the SuperVersion once it no longer covers any record.
template <class P>
    requires P::tables
class ErasedRanges {
public:
    explicit ErasedRanges(State<P>& state) : state_(state) {}

    // The tombstones up to `sequence` that are not in the manifest yet. A flush adds them.
    std::vector<RangeTombstone> committed_until(Sequence sequence) const KVILT_REQUIRES(maintainer_lock) {
        const auto& known = state_.manifest().state().range_tombstones;
        const Sequence listed = known.empty() ? 0 : known.back().sequence;
        return some(of_view(), [&](Sequence one) { return one > listed && one <= sequence; });
    }

    // The tombstones up to `sequence` whose covered records are invisible to all current and future readers.
    RangeTombstonesPtr droppable_until(Sequence sequence) const {
        const RangeTombstonesPtr all = of_view();
        if (all == nullptr) return nullptr;
        const Sequence until = std::min(sequence, state_.snapshots.oldest());
        return all->newest() <= until ? all : set_of(some(all, [&](Sequence one) { return one <= until; }));
    }

    // droppable_until() for compactions. A compaction may drop covered records only once the tombstone is in the
    // manifest, because a power failure could still lose a tombstone that is only in the WAL.
    RangeTombstonesPtr droppable() const KVILT_REQUIRES(maintainer_lock) {
        const auto& known = state_.manifest().state().range_tombstones;
        const std::size_t count = count_before(known, std::min(state_.snapshots.oldest(), sequence_max) + 1);
        if (count == 0) return droppable_ = nullptr;
        // Tombstones join the manifest only at its end, so their number and the newest of them identify the set.
        if (!droppable_ || droppable_->elements().size() != count || droppable_->newest() != known[count - 1].sequence)
            droppable_ = set_of({known.begin(), known.begin() + static_cast<std::ptrdiff_t>(count)});
        return droppable_;
    }

    // Whether flushing the active memtable would free at least as many SSTable bytes, through its range tombstones, as
    // the flush would write.
    bool flush_frees_space() KVILT_REQUIRES(maintainer_lock) KVILT_EXCLUDES(writer_lock) {
        const RangeTombstonesPtr all = of_view();
        if (all == nullptr) return false;
        if (all->newest() > examined_) examine(*all);
        if (waiting_bytes_ == 0) return false;
        const detail::MutexLock lock(state_.writer);
        if (!state_.active->has_range_tombstones) waiting_bytes_ = 0; // the tombstones are already being flushed
        return waiting_bytes_ != 0 && waiting_bytes_ >= state_.active->log_bytes;
    }

    // Estimates the SSTable bytes that the tombstones in the manifest cover. Overlapping tombstones count twice.
    std::uint64_t droppable_bytes() const KVILT_REQUIRES(maintainer_lock) {
        std::uint64_t bytes = 0;
        for (const RangeTombstone& one : state_.manifest().state().range_tombstones)
            bytes += state_.tables->covered_bytes(*state_.tables->current(), one);
        return bytes;
    }

    // Resets the estimate after an SSTable is added, since the tombstones may cover records in it.
    void examine_again() noexcept KVILT_REQUIRES(maintainer_lock) { examined_ = waiting_bytes_ = 0; }

    // Removes the tombstones with these ascending sequence numbers. If memory runs out, they stay, which is harmless.
    static void remove(RangeTombstonesPtr& from, const std::vector<Sequence>& sequences) noexcept {
        KVILT_TRY_BLOCK {
            from = set_of(some(from, [&](Sequence one) { return !contains(sequences, one); }));
        }
        KVILT_CATCH(const std::bad_alloc&) {}
    }

private:
    RangeTombstonesPtr of_view() const {
        const typename Epochs<typename P::Threads>::Pin pin(state_.epochs);
        return state_.current_view().range_tombstones;
    }

    // The tombstones in `from` whose sequence numbers satisfy `wanted`. `from` may be null.
    template <class Wanted>
    static std::vector<RangeTombstone> some(const RangeTombstonesPtr& from, Wanted wanted) {
        std::vector<RangeTombstone> found;
        if (from != nullptr)
            for (const RangeTombstone& one : from->elements())
                if (wanted(one.sequence)) found.push_back(one);
        return found;
    }

    static bool contains(const std::vector<Sequence>& sequences, Sequence wanted) noexcept {
        return std::binary_search(sequences.begin(), sequences.end(), wanted);
    }

    // Estimates the bytes covered by range tombstones added since the last call.
    void examine(const RangeTombstones& all) KVILT_REQUIRES(maintainer_lock) {
        for (const RangeTombstone& one : all.elements())
            if (one.sequence > std::max(examined_, state_.manifest().state().sequence))
                waiting_bytes_ += state_.tables->covered_bytes(*state_.tables->current(), one);
        examined_ = all.newest();
    }

    State<P>& state_;
    mutable RangeTombstonesPtr droppable_ KVILT_GUARDED_BY(maintainer_lock){}; // the last result of droppable()
    Sequence examined_ KVILT_GUARDED_BY(maintainer_lock) = 0;
    // Bytes covered by unflushed tombstones with sequence numbers up to examined_.
    std::uint64_t waiting_bytes_ KVILT_GUARDED_BY(maintainer_lock) = 0;
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
