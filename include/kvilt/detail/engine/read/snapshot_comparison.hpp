// Revalidates a transaction by value, when the commits since its snapshot are no longer known.
// docs/decisions/0029-validate-optimistic-transactions-against-the-wal.md
#pragma once

#include <kvilt/detail/backend/operations.hpp>
#include <kvilt/detail/engine/read/read_set.hpp>

namespace kvilt::inline KVILT_ABI::detail::engine {

// Compares two snapshots of a backend, which must outlive this object together with them.
template <class B>
class SnapshotComparison {
public:
    using ReadPoint = typename B::ReadPoint;

    SnapshotComparison(const B& backend, const ReadPoint& earlier, const ReadPoint& later) noexcept
        : backend_(backend), earlier_{&earlier}, later_{&later} {}

    // Repeats all reads in both snapshots, and returns whether they have the same results. Expiry is no difference,
    // as it leaves no record in the log either: the commit checks for it separately.
    Result<bool> has_same(const ReadSet& reads) const {
        for (const Bytes key : reads.keys()) {
            KVILT_TRY_ASSIGN(same, same_value(key));
            if (!same) return false;
        }
        if constexpr (Provides<B, Capability::ordered_keys>)
            for (const auto& [place, ranges] : reads.ranges())
                for (const Range& range : ranges) {
                    KVILT_TRY_ASSIGN(same, same_range(place, range));
                    if (!same) return false;
                }
        return true;
    }

private:
    // Deadlines are compared as well as values, because a transaction that updates a value writes back the deadline
    // that it read.
    Result<bool> same_value(Bytes key) const {
        detail::StoredValue before;
        detail::StoredValue after;
        KVILT_TRY_ASSIGN(was_present, detail::read_stored(backend_, key, earlier_, before));
        KVILT_TRY_ASSIGN(is_present, detail::read_stored(backend_, key, later_, after));
        if constexpr (Provides<B, Trait::deadlines>)
            if (was_present && !is_present) return before.deadline <= backend_.now();
        return was_present == is_present && before.value == after.value && before.deadline == after.deadline;
    }

    Result<bool> same_range(const ReadSet::Place& place, const Range& range) const {
        if constexpr (Provides<B, Capability::sharded>)
            if (place.shard)
                return same_entries(backend_.shard_cursor(*place.shard, range, earlier_),
                                    backend_.shard_cursor(*place.shard, range, later_));
        if constexpr (Provides<B, Capability::scans>)
            return same_entries(backend_.cursor(range, earlier_, place.rows),
                                backend_.cursor(range, later_, place.rows));
        else
            return true; // unreachable: these shards cannot be scanned as a whole
    }

    template <class Scan>
    Result<bool> same_entries(Scan before, Scan after) const {
        bool same = true;
        bool has_more = after.next();
        while (same && before.next()) {
            if (has_more && after.key() <= before.key()) {
                same = before.key() == after.key() && before.value() == after.value();
                has_more = after.next();
            } else {
                KVILT_TRY_ASSIGN(has_expired, same_value(before.key()));
                same = has_expired;
            }
        }
        KVILT_TRY(before.status());
        KVILT_TRY(after.status());
        return same && !has_more;
    }

    const B& backend_;
    ReadAtOf<B> earlier_;
    ReadAtOf<B> later_;
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
