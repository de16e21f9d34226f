// Checks that a commit on a partitioned ring stays within one partition key.
// docs/design/ring_commits.md
#pragma once

#include <kvilt/core/range.hpp>
#include <kvilt/core/result.hpp>
#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/detail/engine/read/read_set.hpp>

#include <optional>

namespace kvilt::inline KVILT_ABI::detail::ring {

// The check looks only at the keys, so its result does not depend on which of them happen to share a node. The keys
// must outlive this object.
template <class Ring>
class PartitionScope {
public:
    void add(Bytes key) noexcept {
        if (!first_) first_ = key;
        if constexpr (!Ring::commits_any_keys)
            is_spanning_ = is_spanning_ || partition_of(key) != partition_of(*first_);
    }

    // Call after adding the writes. The catalogue is exempt, because the schema checks of the writes stand in for it. A
    // range must belong to a query of one partition, which has also put a key of that partition into the read set.
    void add(const engine::ReadSet& reads) {
        if constexpr (!Ring::commits_any_keys) {
            for (const Bytes key : reads.keys())
                if (!is_in_catalogue(key)) add(key);
            for (const auto& [place, ranges] : reads.ranges())
                for (const Range& range : ranges)
                    if (!range.empty() && !(place.shard && contains(range))) is_spanning_ = true;
        }
    }

    // Returns a key of the partition, or an empty key if none was added.
    Result<Bytes> key() const {
        if (!is_spanning_) return first_.value_or(Bytes());
        return failure(Errc::invalid_argument, "commit",
                       "this batch or transaction uses more than one partition key, and a partitioned ring commits "
                       "within one only; nothing was written: keep related rows in one table under one partition key, "
                       "or use presets::Mirrored");
    }

private:
    using Map = typename Ring::Partition::Map;

    static Bytes partition_of(Bytes key) noexcept {
        if constexpr (requires { Map::partition_key(key); })
            if (!is_row_key(key)) return Map::partition_key(key);
        return placed_part(key);
    }

    // Key encodings are prefix-free, so the rows of a partition are exactly those that start with its bytes.
    bool contains(const Range& range) const {
        if (!first_ || !first_->starts_with(table_marker) || !range.to) return false;
        const Bytes from = without_local_index(range.from);
        const Bytes partition = partition_of(*first_);
        if (!from.starts_with(partition)) return false;
        const Bytes start = Bytes(range.from).substr(0, range.from.size() - from.size() + partition.size());
        return *range.to <= *prefix(start).to;
    }

    std::optional<Bytes> first_{};
    bool is_spanning_ = false;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
