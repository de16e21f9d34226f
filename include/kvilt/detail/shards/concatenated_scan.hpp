// Scans range-partitioned shards one after another, which yields the keys in order.
#pragma once

#include <kvilt/detail/backend/cursor.hpp>
#include <kvilt/detail/engine/read/scan.hpp>

#include <optional>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::shards {

// A detail::Cursor over one or more shards. It does not know the shard boundaries, so a pass seeks in each shard in
// turn until it finds its first entry.
template <class P>
class ConcatenatedScan : public detail::CursorBase<ConcatenatedScan<P>> {
public:
    explicit ConcatenatedScan(std::vector<engine::Scan<P>> scans) : scans_(std::move(scans)), current_(scans_.data()) {
        static_assert(detail::Cursor<ConcatenatedScan>);
    }
    ConcatenatedScan(ConcatenatedScan&&) noexcept = default; // a copy's current_ would point into the original
    ConcatenatedScan& operator=(ConcatenatedScan&&) noexcept = default;

    Bytes key() const noexcept { return current_->key(); }
    Bytes value() const noexcept { return current_->value(); }
    Cell cell() const noexcept { return current_->cell(); }
    Result<void> status() const { return current_->status(); }

    std::uint64_t count_some(std::uint64_t count_max) {
        for (;; ++current_) {
            const std::uint64_t count = current_->count_some(count_max);
            if (count != 0 || current_ == &scans_.back() || !current_->status()) return count;
        }
    }

private:
    friend detail::CursorBase<ConcatenatedScan>;
    using Direction = detail::Direction;

    // Starts a pass. Without a `gap`, no seek is needed, because every shard's scan is then either new or already at
    // the end of the range where this pass starts.
    bool start(Direction direction, std::optional<Bytes> gap) {
        if (gap)
            for (auto& scan : scans_) scan.seek(*gap);
        current_ = first_shard(direction);
        return advance(direction);
    }

    bool advance(Direction direction) {
        while (!detail::step(*current_, direction)) {
            if (current_ == first_shard(opposite(direction)) || !current_->status()) return false;
            current_ += direction == Direction::forward ? 1 : -1;
        }
        return true;
    }

    engine::Scan<P>* first_shard(Direction direction) noexcept {
        return direction == Direction::forward ? &scans_.front() : &scans_.back();
    }

    std::vector<engine::Scan<P>> scans_;
    engine::Scan<P>* current_; // points into scans_
};

} // namespace kvilt::inline KVILT_ABI::detail::shards
