// Merges the scans of several shards into a single scan in key order.
// docs/policies/partition.md
#pragma once

#include <kvilt/detail/backend/cursor.hpp>
#include <kvilt/detail/engine/read/scan.hpp>

#include <optional>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::shards {

// A detail::Cursor over a heap of scans with disjoint keys. Each step takes at most 2 * log2(shards) comparisons. An
// error in any shard ends the whole scan, because the result would otherwise silently omit keys.
template <class P>
class MergedScan : public detail::CursorBase<MergedScan<P>> {
public:
    explicit MergedScan(std::vector<engine::Scan<P>> scans) : scans_(std::move(scans)) {
        static_assert(detail::Cursor<MergedScan>);
    }

    Bytes key() const noexcept { return scans_[heap_.front()].key(); }
    Bytes value() const noexcept { return scans_[heap_.front()].value(); }
    Cell cell() const noexcept { return scans_[heap_.front()].cell(); }
    Result<void> status() const { return status_; }

    // Counting needs no order, so it finishes one shard after another.
    std::uint64_t count_some(std::uint64_t count_max) {
        for (; !scans_.empty(); scans_.pop_back()) {
            const std::uint64_t count = scans_.back().count_some(count_max);
            if (count != 0 || !check_status(scans_.size() - 1)) return count;
        }
        return 0;
    }

private:
    friend detail::CursorBase<MergedScan>;
    using Direction = detail::Direction;

    // Starts a pass. Without a `gap`, no seek is needed, because every shard's scan is then either new or already at
    // the end of the range where this pass starts.
    bool start(Direction direction, std::optional<Bytes> gap) {
        reverse_ = direction == Direction::backward;
        heap_.clear();
        for (std::size_t scan = 0; scan < scans_.size(); ++scan) {
            if (gap) scans_[scan].seek(*gap);
            if (detail::step(scans_[scan], direction))
                heap_.push_back(scan);
            else if (!check_status(scan))
                return false;
        }
        for (std::size_t at = heap_.size() / 2; at-- > 0;) sift_down(at);
        return !heap_.empty();
    }

    bool advance(Direction direction) {
        const std::size_t scan = heap_.front();
        if (!detail::step(scans_[scan], direction)) {
            if (!check_status(scan)) return false;
            heap_.front() = heap_.back();
            heap_.pop_back();
        }
        sift_down(0);
        return !heap_.empty();
    }

    bool check_status(std::size_t scan) {
        status_ = scans_[scan].status();
        return status_.has_value();
    }

    void sift_down(std::size_t at) {
        for (;;) {
            std::size_t first = at;
            for (std::size_t child = 2 * at + 1; child <= 2 * at + 2 && child < heap_.size(); ++child)
                if (before(heap_[child], heap_[first])) first = child;
            if (first == at) return;
            std::swap(heap_[at], heap_[first]);
            at = first;
        }
    }
    bool before(std::size_t a, std::size_t b) const noexcept {
        return reverse_ ? scans_[b].key() < scans_[a].key() : scans_[a].key() < scans_[b].key();
    }

    std::vector<engine::Scan<P>> scans_;
    std::vector<std::size_t> heap_{}; // the scans that are positioned on an entry
    Result<void> status_{};
    bool reverse_ = false;
};

} // namespace kvilt::inline KVILT_ABI::detail::shards
