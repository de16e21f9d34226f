// Decides which versions of a key a flush or a compaction keeps, if records may expire.
// docs/decisions/0031-expired-records-are-tombstones.md
#pragma once

#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/detail/table/retention.hpp>

#include <utility>

namespace kvilt::table {

// As Retention, to which an expired record is a tombstone. `Snapshots_` is a Retention::Snapshots that also has the
// time `expired_until`: what has expired then is absent for all readers. For one thread at a time.
template <class Snapshots_>
class ExpiringRetention {
public:
    static constexpr bool expires = true;
    using Snapshots = Snapshots_;

    explicit ExpiringRetention(const Snapshots& snapshots)
        : retention_(snapshots), expired_until_(snapshots.expired_until), file_(expired_until_) {}

    template <class Oldest, class Emit>
    Result<void> process(const Record& record, Oldest&& oldest, Emit&& emit) {
        Record seen = record;
        if (DeadlineStamp::read(record.cell) <= expired_until_) seen.cell = {.kind = Kind::tombstone};
        return retention_.process(seen, std::forward<Oldest>(oldest), [&](const Record& kept) {
            file_.add(DeadlineStamp::read(kept.cell), LogRecord::bytes_for(kept));
            return emit(kept);
        });
    }

    bool same_key(Bytes key) const noexcept { return retention_.same_key(key); }

    // The deadlines of the records that were emitted since the last call.
    FileDeadlines take_deadlines() noexcept {
        const FileDeadlines deadlines = file_.deadlines();
        file_.restart(expired_until_);
        return deadlines;
    }

private:
    Retention retention_;
    Deadline expired_until_;
    DeadlineSummary file_;
};

} // namespace kvilt::table
