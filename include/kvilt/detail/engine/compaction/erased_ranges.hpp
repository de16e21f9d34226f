// The range tombstones of an engine with tables, as its maintenance sees them.
// docs/decisions/0034-a-range-is-erased-by-one-record.md
#pragma once

#include <kvilt/core/storage/range_tombstones.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/engine/state.hpp>

#include <algorithm>
#include <new>
#include <vector>

namespace kvilt::engine {

// Makes programs refuse the store that do not know range tombstones. Call it before the first one is written; it is
// durable when the call returns.
template <class P>
    requires P::on_disk
Result<void> begin_range_tombstones(State<P>& state) {
    if (state.may_erase_ranges.load()) return {};
    KVILT_TRY(state.health.check_writable());
    const detail::MutexLock lock(state.maintainer);
    if (state.may_erase_ranges.load()) return {};
    ManifestState next = state.manifest().state();
    next.formats.emplace_back(range_tombstone_format, "1");
    KVILT_TRY(state.manifest().rewrite(std::move(next)));
    state.options.formats.emplace_back(range_tombstone_format, "1");
    state.may_erase_ranges.store(true);
    return {};
}

// A tombstone is in the log with the records of its memtable, and in the manifest when these are flushed. It leaves
// manifest and view when it hides no record any more.
template <class P>
    requires P::tables
class ErasedRanges {
public:
    explicit ErasedRanges(State<P>& state) : state_(state) {}

    // The tombstones up to a sequence that a flush adds to the manifest.
    std::vector<RangeTombstone> committed_until(Sequence sequence) const KVILT_REQUIRES(maintainer_lock) {
        // some() calls the lambda before it returns, so the lock is held.
        return some(of_view(), [&](Sequence one) KVILT_UNCHECKED { return one <= sequence && !is_in_manifest(one); });
    }

    // The tombstones up to a sequence whose hidden records no reader sees, neither now nor later.
    RangeTombstonesPtr hiding_until(Sequence sequence) const {
        const RangeTombstonesPtr all = of_view();
        if (all == nullptr) return nullptr;
        const Sequence until = std::min(sequence, state_.snapshots.oldest());
        return all->newest() <= until ? all : set_of(some(all, [&](Sequence one) { return one <= until; }));
    }

    // The same for compactions. What a tombstone hides may be dropped only when the manifest has the tombstone: a power
    // loss may take it from the log.
    RangeTombstonesPtr hiding() const KVILT_REQUIRES(maintainer_lock) {
        const auto& known = state_.manifest().state().range_tombstones;
        return known.empty() ? nullptr : hiding_until(known.back().sequence);
    }

    // Whether tombstones in the active memtable would free more bytes of tables than a flush writes.
    bool flush_frees_space() KVILT_REQUIRES(maintainer_lock) KVILT_EXCLUDES(writer_lock) {
        const RangeTombstonesPtr all = of_view();
        if (all == nullptr) return false;
        if (all->newest() > examined_) examine(*all);
        if (waiting_bytes_ == 0) return false;
        const detail::MutexLock lock(state_.writer);
        if (!state_.active->has_range_tombstones) waiting_bytes_ = 0; // they are being flushed
        return waiting_bytes_ != 0 && waiting_bytes_ >= state_.active->log_bytes;
    }

    // There is a new table, in which the tombstones may hide records.
    void examine_again() noexcept KVILT_REQUIRES(maintainer_lock) { examined_ = waiting_bytes_ = 0; }

    // Removes these sequences from a set. If memory runs out they stay, and are found again later.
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

    // The tombstones of a set, which may be null, whose sequence is wanted.
    template <class Wanted>
    static std::vector<RangeTombstone> some(const RangeTombstonesPtr& from, Wanted wanted) {
        std::vector<RangeTombstone> found;
        if (from != nullptr)
            for (const RangeTombstone& one : from->elements())
                if (wanted(one.sequence)) found.push_back(one);
        return found;
    }

    static bool contains(const std::vector<Sequence>& sequences, Sequence wanted) noexcept {
        for (const Sequence one : sequences)
            if (one == wanted) return true;
        return false;
    }
    bool is_in_manifest(Sequence sequence) const KVILT_REQUIRES(maintainer_lock) {
        for (const RangeTombstone& one : state_.manifest().state().range_tombstones)
            if (one.sequence == sequence) return true;
        return false;
    }

    // Estimates what the tombstones hide that are newer than those it has seen.
    void examine(const RangeTombstones& all) KVILT_REQUIRES(maintainer_lock) {
        for (const RangeTombstone& one : all.elements())
            if (one.sequence > examined_) waiting_bytes_ += state_.tables->hidden_bytes(*state_.tables->current(), one);
        examined_ = all.newest();
    }

    State<P>& state_;
    Sequence examined_ KVILT_GUARDED_BY(maintainer_lock) = 0;
    // Bytes hidden by unflushed tombstones up to examined_.
    std::uint64_t waiting_bytes_ KVILT_GUARDED_BY(maintainer_lock) = 0;
};

} // namespace kvilt::engine
