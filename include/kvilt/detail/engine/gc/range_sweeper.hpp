// Removes the records covered by range tombstones from the index of a log-only store, so that the cleaner can reclaim
// their space.
// docs/decisions/0034-delete-key-ranges-with-range-tombstones.md
#pragma once

#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/core/erase.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/engine/write/version_chains.hpp>

#include <algorithm>
#include <array>
#include <memory>
#include <new>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// A range tombstone that no longer covers anything in the index.
struct SweptTombstone {
    Sequence sequence;
    SegmentNumber until; // the newest segment at the time the last covered record left the index
};

// Stores that have SSTables, or that cannot erase ranges, get this no-op version.
template <class P>
class RangeSweeper {
public:
    RangeSweeper(State<P>&, VersionChains<P>&) noexcept {}
    static constexpr bool sweep(std::size_t) noexcept { return false; }
    static constexpr bool drop_hidden(const LogRecord&) noexcept { return false; }
    static constexpr bool takes(const LogRecord&) noexcept { return false; }
    static constexpr bool needs(const LogRecord&, SegmentNumber) noexcept { return false; }
};

// Sweeps range tombstones oldest first. A tombstone is not swept while any snapshot predates it.
template <class P>
    requires(P::erases_ranges && !P::tables)
class RangeSweeper<P> {
public:
    RangeSweeper(State<P>& state, VersionChains<P>& chains) noexcept : state_(state), chains_(chains) {}

    // Examines roughly `records` records. Returns true if more work is ready. Throws std::bad_alloc.
    bool sweep(std::size_t records) KVILT_REQUIRES(writer_lock) {
        for (; due(); records -= std::min(records, sweep_step())) // sweep_step() returns at least 1
            if (records == 0) return true;
        return false;
    }

    // Removes `head` from the index if a range tombstone hides it from every reader. Called by the cleaner.
    bool drop_hidden(LogRecord& head) noexcept KVILT_REQUIRES(writer_lock) {
        const RangeTombstonesPtr* const erased = state_.range_tombstones();
        if (erased == nullptr || !(*erased)->hides(head.key(), head.sequence(), state_.snapshots.oldest()))
            return false;
        if (head.older() != nullptr) chains_.prune(head);
        if (head.older() != nullptr) return false;
        drop(head);
        return true;
    }

    static bool takes(const LogRecord& record) noexcept { return record.kind() == RecordKind::range_tombstone; }

    // Tells the cleaner whether to copy a range tombstone that it found in `segment`. Recovery needs the tombstone for
    // as long as the log contains any record that the tombstone covers. Covered records are no longer copied once they
    // have left the index, so the last of them is gone when the cleaner has passed the segment SweptTombstone::until.
    bool needs(const LogRecord& tombstone, SegmentNumber segment) noexcept KVILT_REQUIRES(writer_lock) {
        if (!P::durable) return false;
        if (const RangeTombstonesPtr* const erased = state_.range_tombstones())
            for (const RangeTombstone& one : (*erased)->elements())
                if (one.sequence == tombstone.sequence()) return true;
        const auto cleaned = [&](const SweptTombstone& one) {
            return one.sequence == tombstone.sequence() && one.until < segment;
        };
        erase_where(swept_, cleaned);
        for (const SweptTombstone& one : swept_)
            if (one.sequence == tombstone.sequence()) return true;
        return false;
    }

private:
    const RangeTombstone& oldest() const noexcept KVILT_REQUIRES(writer_lock) {
        return (*state_.range_tombstones())->elements().front();
    }

    bool due() const KVILT_REQUIRES(writer_lock) {
        if (state_.range_tombstones() == nullptr) return false;
        const Sequence first_reader = state_.snapshots.oldest();
        return first_reader >= oldest().sequence && first_reader > blocked_until_;
    }

    // Sweeps the next group of keys in the oldest tombstone's range. Returns the number of keys plus one.
    std::size_t sweep_step() KVILT_REQUIRES(writer_lock) {
        const RangeTombstone& tombstone = oldest();
        std::array<LogRecord*, 64> heads;
        std::size_t count = 0;
        {
            typename P::Index::Cursor cursor(state_.active->index);
            cursor.seek(begun_ ? Bytes(next_) : Bytes(tombstone.from));
            for (; count < heads.size() && cursor.valid() && tombstone.ends_above(cursor.record()->key());
                 cursor.next())
                heads[count++] = cursor.record();
        }
        const bool more = count == heads.size();
        if (more) next_.assign(heads.back()->key()).push_back('\0'); // the immediate successor of that key
        begun_ = more;
        for (std::size_t n = 0; n < count; ++n) visit(*heads[n], tombstone.sequence);
        if (!more) finish(tombstone.sequence);
        return count + 1;
    }

    // Drops `head` if the tombstone covers it, but only once it has no older versions. A reader may still be positioned
    // on one of those versions, even if its snapshot is newer than the tombstone.
    void visit(LogRecord& head, Sequence erased) noexcept KVILT_REQUIRES(writer_lock) {
        if (head.older() != nullptr) chains_.prune(head);
        for (const LogRecord* older = head.older(); older != nullptr; older = older->older())
            blocked_ = blocked_ || older->sequence() < erased;
        if (head.sequence() < erased && head.older() == nullptr) drop(head);
    }

    void drop(LogRecord& head) noexcept KVILT_REQUIRES(writer_lock) {
        state_.live_bytes -= State<P>::weight(head);
        state_.active->index.erase(&head);
    }

    // Called when the sweep reaches the end of a tombstone's range. Normally this retires the tombstone. If snapshots
    // kept some covered versions alive, the range is instead swept again after the current snapshots have been
    // released.
    void finish(Sequence sequence) KVILT_REQUIRES(writer_lock) {
        blocked_until_ = std::exchange(blocked_, false) ? state_.published.load() : 0;
        if (blocked_until_ != 0) return;
        const RangeTombstones& all = **state_.range_tombstones();
        std::unique_ptr<RangeTombstonesPtr> left;
        if (all.elements().size() > 1) left = std::make_unique<RangeTombstonesPtr>(all.without_oldest());
        state_.reserve_to_retire(0, 1);
        const SegmentNumber newest = state_.log->active() != 0 ? state_.log->active() : state_.log->next_number();
        if (P::durable) swept_.push_back({sequence, newest});
        state_.set_range_tombstones(std::move(left));
    }

    State<P>& state_;
    VersionChains<P>& chains_;
    std::string next_ KVILT_GUARDED_BY(writer_lock){}; // the key at which to resume
    bool begun_ KVILT_GUARDED_BY(writer_lock) = false;
    bool blocked_ KVILT_GUARDED_BY(writer_lock) = false;
    // Snapshots up to this sequence may need old versions in the range.
    Sequence blocked_until_ KVILT_GUARDED_BY(writer_lock) = 0;
    detail::LeanVector<SweptTombstone> swept_ KVILT_GUARDED_BY(writer_lock){}; // swept, but possibly still in the log
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
