// Finds out what was committed since a transaction began, from the records in the log. So other writers need not note
// anything for transactions.
// docs/decisions/0029-the-log-tells-of-conflicts.md
#pragma once

#include <kvilt/detail/engine/state.hpp>

#include <cstdint>

namespace kvilt::engine {

enum class Changes : std::uint8_t {
    none,
    some,
    more,    // none so far
    unknown, // the log no longer has all of these commits
};

// How far a transaction has gone through the commits since its snapshot.
struct CommitCursor {
    LogCursor log{};
    Sequence seen = 0; // of the last commit that it has passed, or of the snapshot

    // `end` is an end of the log that was read before the snapshot was taken.
    static CommitCursor at(LogPosition end) noexcept {
        return {.log = {.number = end.number, .offset = end.offset, .frame_end = end.offset}};
    }
};

// Goes through the next commits, at most `steps_max`: whether one of them wrote a record for which
// affects(const LogRecord&) is true. The caller holds the writer lock or a SegmentPin, so that no segment is freed
// meanwhile.
//
// Records have consecutive sequences. So a missing one shows that a segment was freed, or that a record was published
// after the snapshot but lies before the first position. Copies made by the cleaner have old sequences, the descriptors
// of batches over shards have sequence 0, and records that were rolled back have the highest one.
template <class P, class Affects>
Changes commits_since(const State<P>& state, CommitCursor& cursor, std::size_t steps_max, Affects affects) {
    const Sequence last = state.published.load();
    const SegmentNumber newest = state.log->end().number;
    for (; cursor.seen < last; --steps_max) {
        if (steps_max == 0) return Changes::more;
        const LogRecord* const record = state.log->next(cursor.log);
        if (record == nullptr) {
            if (cursor.log.number >= newest) return Changes::unknown;
            cursor.log = {.number = cursor.log.number + 1};
            continue;
        }
        if (record->sequence() <= cursor.seen || record->sequence() == sequence_max) continue;
        if (record->sequence() != cursor.seen + 1) return Changes::unknown;
        if (affects(*record)) return Changes::some;
        ++cursor.seen;
    }
    return Changes::none;
}

} // namespace kvilt::engine
