// Finds the commits made since a transaction's snapshot by reading the log, so that other writers do not have to track
// anything on behalf of transactions.
// docs/decisions/0029-validate-optimistic-transactions-against-the-wal.md
#pragma once

#include <kvilt/detail/engine/state.hpp>

#include <cstdint>

namespace kvilt::inline KVILT_ABI::detail::engine {

enum class Changes : std::uint8_t {
    none,
    some,
    more,    // no conflict so far, but more commits remain
    unknown, // the log no longer has all of the commits
};

// A transaction's progress through the commits made since its snapshot.
struct CommitCursor {
    LogCursor log{};
    Sequence seen = 0; // the last sequence checked; initially the snapshot's

    // `end` must be a log end position that was read before the snapshot was taken.
    static CommitCursor at(LogPosition end) noexcept {
        return {.log = {.number = end.number, .offset = end.offset, .frame_end = end.offset}};
    }
};

// Examines up to `steps_max` further records, and reports whether `affects(const LogRecord&)` is true for any of them.
// The caller holds the writer lock or a SegmentPin, so that no segment is freed during the call.
//
// Committed records have consecutive sequence numbers. A gap means that a segment was freed, or that a record published
// after the snapshot lies before the starting position. Two kinds of record are skipped: the cleaner's copies, which
// have old sequences, and cross-shard batch descriptors, which have sequence 0.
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
        if (record->sequence() <= cursor.seen) continue;
        if (record->sequence() != cursor.seen + 1) return Changes::unknown;
        if (affects(*record)) return Changes::some;
        ++cursor.seen;
    }
    return Changes::none;
}

} // namespace kvilt::inline KVILT_ABI::detail::engine
