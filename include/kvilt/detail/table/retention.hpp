// Decides which versions of a key survive a flush or compaction.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/core/storage/record.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/coding.hpp>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::table::detail {

// Snapshots divide the sequence numbers into stripes: (.., s1], (s1, s2], .. (sn, ..). Only the newest version of a key
// in each stripe is visible to any reader, so the other versions are dropped. A tombstone is also dropped if it shadows
// nothing, that is, if no older version is kept and no older run may contain the key. Not thread-safe.
class Retention {
public:
    static constexpr bool expires = false;   // whether records can have a TTL
    using Snapshots = std::vector<Sequence>; // ascending

    explicit Retention(Snapshots snapshots) : snapshots_(std::move(snapshots)) {
        KVILT_ASSERT(std::is_sorted(snapshots_.begin(), snapshots_.end()));
    }

    // Consumes records in merge order and emits the survivors in that order.
    //   oldest(key) -> bool            true if no older run may contain the key; called only for tombstones
    //   emit(const Record&) -> Result<void>
    template <class Oldest, class Emit>
    Result<void> process(const Record& record, Oldest&& oldest, Emit&& emit) {
        const std::size_t stripe = stripe_of(record.sequence);
        if (!same_key(record.key)) {
            if (key_.size() != record.key.size()) key_.resize(record.key.size()); // cheaper than assign()
            std::copy(record.key.begin(), record.key.end(), key_.data());
            started_ = true;
            holding_ = false; // drop any held tombstone, since no older version of its key was kept
        } else if (stripe == stripe_) {
            return {};
        }
        stripe_ = stripe;
        if (record.cell.kind == RecordKind::tombstone && oldest(record.key)) {
            hold(record); // supersedes any newer held tombstone, which is now redundant
            return {};
        }
        if (holding_) {
            holding_ = false;
            KVILT_TRY(emit(Record{key_, held_sequence_, {.kind = RecordKind::tombstone, .stamp = held_stamp_}}));
        }
        return emit(record);
    }

    // Whether `key` equals the key of the last record processed.
    bool same_key(Bytes key) const noexcept { return started_ && coding::equal(key, key_); }

private:
    // The number of snapshots below `sequence`.
    std::size_t stripe_of(Sequence sequence) const noexcept {
        if (snapshots_.empty() || sequence > snapshots_.back()) return snapshots_.size();
        return static_cast<std::size_t>(std::lower_bound(snapshots_.begin(), snapshots_.end(), sequence) -
                                        snapshots_.begin());
    }
    void hold(const Record& tombstone) {
        holding_ = true;
        held_sequence_ = tombstone.sequence;
        held_stamp_.assign(tombstone.cell.stamp);
    }

    Snapshots snapshots_;
    std::string key_{};
    std::size_t stripe_ = 0;
    bool started_ = false;
    bool holding_ = false;
    Sequence held_sequence_ = 0;
    std::string held_stamp_{};
};

} // namespace kvilt::inline KVILT_ABI::table::detail
