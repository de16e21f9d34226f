// Decides which versions of a key survive a flush or compaction in a store with TTLs.
// docs/decisions/0031-treat-records-with-an-expired-ttl-as-tombstones.md
#pragma once

#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/detail/table/retention.hpp>

#include <utility>

namespace kvilt::inline KVILT_ABI::table::detail {

// Wraps Retention and treats expired records as tombstones. `Snapshots_` is ExpiringReadPoints.
// Not thread-safe.
template <class Snapshots_>
class ExpiringRetention {
public:
    static constexpr bool expires = true;
    using Snapshots = Snapshots_;

    explicit ExpiringRetention(const Snapshots& snapshots)
        : retention_(snapshots), snapshots_(snapshots), file_(snapshots.expired_until) {}

    template <class Oldest, class Emit>
    Result<void> process(const Record& record, Oldest&& oldest, Emit&& emit) {
        Record seen = record;
        if (snapshots_.confirm_expired(snapshots_.deadline_of(record))) seen.cell = {.kind = RecordKind::tombstone};
        return retention_.process(seen, std::forward<Oldest>(oldest), [&](const Record& kept) {
            file_.add(snapshots_.deadline_of(kept), LogRecord::bytes_for(kept));
            return emit(kept);
        });
    }

    bool same_key(Bytes key) const noexcept { return retention_.same_key(key); }

    // Summarizes the deadlines of the records emitted since the last call.
    FileDeadlines take_deadlines() noexcept {
        const FileDeadlines deadlines = file_.deadlines();
        file_.restart(snapshots_.expired_until);
        return deadlines;
    }

private:
    Retention retention_;
    Snapshots snapshots_;
    DeadlineSummary file_;
};

} // namespace kvilt::inline KVILT_ABI::table::detail
