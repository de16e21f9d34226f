// The list of a log's segments and the rule for sizing the next one, shared by all log policies.
// docs/policies/log.md
#pragma once

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/log/concept.hpp>

#include <algorithm>
#include <bit>
#include <memory>
#include <vector>

namespace kvilt::inline KVILT_ABI::log::detail {

// The largest frame body: a maximum-size batch plus the engine's overhead. Offsets in its segment still fit in 32 bits.
inline constexpr std::size_t body_bytes_max = batch_bytes_max + 1_MiB;
inline constexpr std::size_t segment_bytes_floor = 4_KiB;

// Segment sizes double from `least` to `most`, so that an empty store stays small and a busy one rarely rotates.
class SegmentSizes {
public:
    SegmentSizes(std::size_t least, std::size_t most, std::size_t cap) noexcept
        : least_(least), most_(most), next_(least) {
        limit(cap);
    }

    void limit(std::size_t cap) noexcept { cap_ = std::max(cap, segment_bytes_floor); }

    // Returns the size of the next segment, which must hold `needed` bytes. A frame that exceeds the usual size gets a
    // segment just large enough for it.
    std::size_t capacity(std::size_t needed) const noexcept { return round_up(std::max(wanted(), needed), 4_KiB); }
    // Called when a segment ends, having used `used` of its `capacity` bytes. Both are 0 if there was no active
    // segment. The next size doubles only if at least half was used, because a small memtable may never fill larger
    // segments.
    void grow(std::size_t used, std::size_t capacity) noexcept {
        if (2 * used >= capacity) next_ = std::min(most_, next_ * 2);
    }

    // Called after recovery has found `bytes` in the log. This makes the segment size grow with the log, even if no
    // single process runs long enough to fill two segments.
    void continue_after(std::size_t bytes) noexcept { next_ = std::clamp(bytes / 4, least_, most_); }

    // Returns true if `count` is clearly more segments than a single process would create while writing `bytes`.
    KVILT_DECL bool too_many(std::size_t count, std::size_t bytes) const noexcept;

    // Returns true if a free segment of this capacity is within a factor of two of the wanted size, and so can be
    // reused.
    bool reusable(std::size_t capacity) const noexcept { return capacity >= wanted() / 2 && capacity / 2 <= wanted(); }
    std::size_t wanted() const noexcept { return std::min(next_, cap_); }

    // Returns true during the first doublings of a log whose segments may become large. Many stores never get further.
    bool is_starting() const noexcept { return next_ <= 1_MiB && std::min(most_, cap_) > 1_MiB; }

    // Segments below this capacity are too small to be reused, because the size has doubled twice since. Returns 0
    // while the cap sets the size, because the cap can fall again.
    std::size_t outgrown_below() const noexcept { return next_ <= cap_ ? next_ / 2 : 0; }

    // Validates a policy's minimum and maximum segment sizes. `policy` is used in error messages.
    KVILT_DECL static Result<void> validate(std::size_t least, std::size_t most, const char* policy);

private:
    std::size_t least_;
    std::size_t most_;
    std::size_t next_;
    std::size_t cap_ = 0;
};

// Returns true when it is time to prepare the next segment. We wait as long as possible, because a segment that is
// freed in the meantime can be reused instead, and its pages are already in memory.
inline bool nearly_full(std::size_t used, std::size_t capacity) noexcept {
    return capacity - used <= std::max<std::size_t>(capacity / 8, 1_MiB);
}

// The segments in commit order. `Pointer` is an owning pointer to a type with `number` and `span()`, so the segments
// themselves never move. Not thread-safe.
template <class Pointer>
class SegmentTable {
public:
    using Segment = typename Pointer::element_type;

    // Guarantees that the next add() does not throw.
    void reserve_one() { segments_.reserve(segments_.size() + 1); }

    // The table must not already contain a segment with this number.
    Segment& add(Pointer segment) {
        KVILT_ASSERT(find(segment->number) == nullptr);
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
    // Returns the first segment at or after `number`, or null.
    Segment* find_from(SegmentNumber number) const noexcept {
        const std::size_t place = place_of(number);
        return place < segments_.size() ? segments_[place].get() : nullptr;
    }

    // Returns the segment that contains `address`, or null. Takes linear time.
    Segment* find_address(const void* address) const noexcept {
        for (const auto& segment : segments_) {
            const auto begin = reinterpret_cast<std::uintptr_t>(segment->span().data());
            if (reinterpret_cast<std::uintptr_t>(address) - begin < segment->span().size()) return segment.get();
        }
        return nullptr;
    }

    auto begin() const noexcept { return segments_.begin(); }
    auto begin_from(SegmentNumber number) const noexcept {
        return segments_.begin() + static_cast<std::ptrdiff_t>(place_of(number));
    }
    auto end() const noexcept { return segments_.end(); }
    std::size_t size() const noexcept { return segments_.size(); }
    bool empty() const noexcept { return segments_.empty(); }
    Pointer last() const noexcept { return empty() ? nullptr : segments_.back(); }

private:
    // Returns the index of the first segment at or after `number`.
    std::size_t place_of(SegmentNumber number) const noexcept {
        return first_index(segments_.size(), [&](std::size_t place) { return segments_[place]->number >= number; });
    }

    detail::LeanVector<Pointer> segments_;
};

} // namespace kvilt::inline KVILT_ABI::log::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/log/segment_table.ipp>
#endif
