// The table of a log's segments, and the size of the next one. All logs use both.
// docs/policies/log.md
#pragma once

#include <kvilt/log/concept.hpp>

#include <algorithm>
#include <bit>
#include <memory>
#include <vector>

namespace kvilt::log::detail {

// The largest body: a batch, and what the engine adds to it. Offsets in such a segment still fit into 32 bits.
inline constexpr std::size_t body_bytes_max = batch_bytes_max + 1_MiB;
inline constexpr std::size_t segment_bytes_least = 4_KiB;

// The size of segments doubles from `least` to `most`, so that an empty store is small and a busy one rarely rotates.
class SegmentSizes {
public:
    SegmentSizes(std::size_t least, std::size_t most, std::size_t cap) noexcept
        : least_(least), most_(most), next_(least) {
        limit(cap);
    }

    void limit(std::size_t cap) noexcept { cap_ = std::max(cap, segment_bytes_least); }

    // The size of the next segment if `needed` bytes must fit. If that is more than the maximum, the segment is just
    // large enough.
    std::size_t capacity(std::size_t needed) const noexcept { return round_up(std::max(wanted(), needed), 4_KiB); }
    // Call it when a segment was begun: the one before it used `used` bytes of its `capacity`, or 0 of 0 if there was
    // none. The next size only doubles if at least half was used: a small memtable may leave segments that are large
    // enough.
    void grow(std::size_t used, std::size_t capacity) noexcept {
        if (2 * used >= capacity) next_ = std::min(most_, next_ * 2);
    }

    // Call it after recovery has found `bytes` in the log. Segments then keep growing with the log, even if no process
    // lives long enough to fill two.
    void continue_after(std::size_t bytes) noexcept { next_ = std::clamp(bytes / 4, least_, most_); }

    // Whether `count` segments are clearly more than one process begins while it writes `bytes`.
    KVILT_DECL bool too_many(std::size_t count, std::size_t bytes) const noexcept;

    // Whether a free segment of that size is good enough for the next one, although the wanted size may have changed a
    // little.
    bool reusable(std::size_t capacity) const noexcept { return capacity >= wanted() / 2 && capacity / 2 <= wanted(); }
    std::size_t wanted() const noexcept { return std::min(next_, cap_); }

    // Checks the two options of a policy; errors name `policy`.
    KVILT_DECL static Result<void> validate(std::size_t least, std::size_t most, const char* policy);

private:
    std::size_t least_;
    std::size_t most_;
    std::size_t next_;
    std::size_t cap_ = 0;
};

// Whether it is time to prepare the next segment. Not earlier, because a freed segment, whose pages are in memory,
// would do as well.
inline bool nearly_full(std::size_t used, std::size_t capacity) noexcept {
    return capacity - used <= std::max<std::size_t>(capacity / 8, 1_MiB);
}

// The segments in commit order. `Pointer` owns one, which has a `number` and a `span()`. Not thread-safe. The segments
// themselves do not move.
template <class Pointer>
class SegmentTable {
public:
    using Segment = typename Pointer::element_type;

    // After this, add() does not throw.
    void reserve_one() { segments_.reserve(segments_.size() + 1); }

    // There must be no segment with its number.
    Segment& add(Pointer segment) {
        const auto place = segments_.begin() + static_cast<std::ptrdiff_t>(place_of(segment->number));
        return **segments_.insert(place, std::move(segment));
    }

    Pointer take(SegmentNumber number) {
        if (find(number) == nullptr) return nullptr;
        const auto place = segments_.begin() + static_cast<std::ptrdiff_t>(place_of(number));
        Pointer taken = std::move(*place);
        segments_.erase(place);
        return taken;
    }

    Segment* find(SegmentNumber number) const noexcept {
        Segment* segment = find_from(number);
        return segment != nullptr && segment->number == number ? segment : nullptr;
    }
    // The first segment with this or a higher number, or null.
    Segment* find_from(SegmentNumber number) const noexcept {
        const std::size_t place = place_of(number);
        return place < segments_.size() ? segments_[place].get() : nullptr;
    }

    // The segment that contains the address, or null. Takes linear time.
    Segment* find_address(const void* address) const noexcept {
        for (const auto& segment : segments_) {
            const auto begin = reinterpret_cast<std::uintptr_t>(segment->span().data());
            if (reinterpret_cast<std::uintptr_t>(address) - begin < segment->span().size()) return segment.get();
        }
        return nullptr;
    }

    auto begin() const noexcept { return segments_.begin(); }
    auto end() const noexcept { return segments_.end(); }
    std::size_t size() const noexcept { return segments_.size(); }
    bool empty() const noexcept { return segments_.empty(); }
    Pointer last() const noexcept { return empty() ? nullptr : segments_.back(); }

private:
    // The place of the first segment with this or a higher number.
    std::size_t place_of(SegmentNumber number) const noexcept {
        return first_index(segments_.size(), [&](std::size_t place) { return segments_[place]->number >= number; });
    }

    std::vector<Pointer> segments_;
};

} // namespace kvilt::log::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/log/segment_table.ipp>
#endif
