// The space limits and segment sizes of a log-only store.
#pragma once

#include <kvilt/detail/engine/state.hpp>

#include <algorithm>
#include <bit>
#include <string>

namespace kvilt::inline KVILT_ABI::detail::engine {

template <class P>
class CleaningSizes {
public:
    explicit CleaningSizes(State<P>& state) noexcept : state_(state) {}

    std::size_t first_segment_bytes() const noexcept {
        if constexpr (requires { state_.options.log.segment_bytes_min; })
            return state_.options.log.segment_bytes_min;
        else
            return 64 << 10;
    }
    std::size_t large_bytes_min() const noexcept { return 16 * first_segment_bytes(); }
    // The segment size for a small store. It is larger on disk, because freeing a segment costs two device syncs
    // regardless of its size, unless the disk is small.
    std::size_t base_segment_bytes() const noexcept {
        return P::durable
                   ? std::min(std::bit_floor(std::max<std::size_t>(budget_bytes_ / 24, 64_KiB)), large_bytes_min())
                   : first_segment_bytes();
    }

    // Updates the disk space that the store can have: its own size, and its share of the free space.
    void measure_disk() KVILT_REQUIRES(writer_lock) {
        const std::size_t free = state_.disk.free_bytes().value_or(SpaceManager::unlimited / 4);
        const NodeDevice* const device = state_.options.node_device.get();
        const std::size_t engines = device != nullptr ? device->engines.load() : state_.options.shards;
        budget_bytes_ = state_.log->disk_bytes() + state_.reserved_space.bytes() + free / engines;
    }

    // Whether cleaning the whole log would free enough space for another segment.
    bool has_much_garbage() const KVILT_REQUIRES(writer_lock) { return has_garbage(2 * segment_bytes()); }
    bool has_garbage(std::size_t bytes_min) const KVILT_REQUIRES(writer_lock) {
        std::size_t bytes = 0;
        for (const SegmentNumber number : state_.log->segments()) bytes += state_.log->used_bytes(number);
        return bytes > state_.live_bytes + bytes_min;
    }

    // The fixed allowance, on top of 1.75 times the live data, that a store may use before cleaning starts.
    std::size_t slack_bytes() const noexcept { return base_segment_bytes() * (P::durable ? 2 : 4); }

    // The memory used by the log and the index. Cleaned segments that are about to be freed are excluded, because
    // counting them would only make the cleaner move the same records again.
    std::size_t used_bytes() const KVILT_REQUIRES(writer_lock) {
        const std::size_t bytes = state_.log->memory_bytes() + state_.active->index.bytes_used();
        return bytes - state_.retired_bytes.load(std::memory_order_relaxed);
    }
    // The size of the log, excluding the unused part of the active segment and segments that are about to be freed.
    std::size_t log_bytes() const KVILT_REQUIRES(writer_lock) {
        return state_.log->memory_bytes() - state_.log->room() - state_.retired_bytes.load(std::memory_order_relaxed);
    }
    bool over(std::size_t bytes) const KVILT_REQUIRES(writer_lock) { return used_bytes() > bytes; }

    // The size at which cleaning starts. It is less than twice the live bytes, so that the total stays within that
    // bound even with the segments that are still in use. It is lower if the disk has no room for that much garbage.
    std::size_t limit() const noexcept KVILT_REQUIRES(writer_lock) {
        if constexpr (P::evicting)
            return state_.options.memtable.bytes_max; // which the Evictor enforces on every write
        else {
            const std::size_t live = state_.live_bytes;
            const std::size_t usual = live + live * 3 / 4 + slack_bytes();
            if constexpr (!P::durable) return usual;
            // Two segments are reserved, and others are being written or freed.
            const std::size_t fitting = budget_bytes_ - std::min(budget_bytes_, 6 * segment_bytes());
            if (fitting >= usual) return usual;
            const std::size_t least = live + live / 8 + 2 * segment_bytes(); // cleaning a denser log gains too little
            return std::min(usual, std::max(fitting, least) + state_.active->index.bytes_used());
        }
    }

    // If the device is slower than the writers, cleaned segments pile up. This sets State::freeing_lags, which makes
    // writers help to free those segments before the log grows to twice the size of the live data. Appending
    // to the active segment takes no further space. So while no cleaning is due, writers continue concurrently with the
    // worker's syncs until that segment is nearly full. `appended` is the number of bytes since the previous call.
    void update_freeing_lags(std::size_t appended) KVILT_REQUIRES(writer_lock) {
        if constexpr (P::durable) {
            const std::size_t live = state_.live_bytes;
            const std::size_t leaving = state_.retired_bytes.load(std::memory_order_relaxed);
            const std::size_t used = used_bytes();
            const std::size_t bytes = used + leaving + state_.reserved_space.bytes();
            // Writers read the flag once per 64 KiB, so it must be set well before the end of the segment.
            const bool grows_soon = used > limit() || state_.log->room() < 128_KiB + 2 * appended;
            state_.freeing_lags.store(leaving != 0 && grows_soon && bytes > live + live / 8 * 7 + 3 * slack_bytes(),
                                      std::memory_order_relaxed);
        }
    }

    // The cleaner normally scans four bytes for each byte appended. That is enough to keep up with writes as long as
    // at most three quarters of the log is live.
    std::size_t bytes_to_scan(std::size_t appended) const KVILT_REQUIRES(writer_lock) {
        return appended * (over(limit() + limit() / 8) ? 16 : 4);
    }

    // Live data may use half of the budget, because the log can grow to twice that size before it is cleaned.
    Result<void> check_budget() const KVILT_REQUIRES(writer_lock) {
        const std::size_t budget = state_.options.memory_bytes_max;
        const std::size_t used = 2 * state_.live_bytes + state_.active->index.bytes_used() + state_.copies.bytes();
        if (budget == 0 || used <= budget) return {};
        return failure(Errc::full, "write",
                       "the memory budget of " + std::to_string(budget) +
                           " bytes is exhausted; erase keys, release snapshots, or raise .memory_bytes_max");
    }

    // Segments are limited to a sixteenth of the live data, because up to one whole segment may be unused space.
    std::size_t segment_bytes() const noexcept KVILT_REQUIRES(writer_lock) {
        return std::max(base_segment_bytes(), state_.live_bytes / 16);
    }

    std::size_t small_bytes_max() const noexcept KVILT_REQUIRES(writer_lock) {
        return std::max(large_bytes_min() - 1, state_.live_bytes / 64);
    }

    // Returns the amount of disk space to reserve: twice the segment size. Erases may use up to a quarter of the
    // reserve, which still leaves the cleaner enough to copy a whole segment. A new store reserves less, because its
    // segments are still small: the next segment is at most twice the size of the largest so far.
    std::size_t reserve_bytes() const KVILT_REQUIRES(writer_lock) {
        if constexpr (P::durable) {
            if (state_.options.log.spare_bytes_max == 0) return 0;
            std::size_t largest = first_segment_bytes() / 2;
            for (const SegmentNumber number : state_.log->segments())
                largest = std::max(largest, state_.log->capacity_bytes(number));
            // Existing segments may date from a time when the disk had more room.
            const std::size_t segment = std::max(segment_bytes(), std::min(largest, large_bytes_min()));
            return 2 * std::min({2 * largest, segment, state_.options.log.segment_bytes_max});
        } else {
            return 0;
        }
    }

private:
    State<P>& state_;
    std::size_t budget_bytes_ = SpaceManager::unlimited;
};

// Returns the segments in `kept` that the manifest does not list yet. Listing them keeps the manifest small: while a
// segment is unlisted, the manifest has to record the number of every later segment that is freed.
template <class P>
std::vector<SealedSegment> unlisted_segments(const State<P>& state, const std::vector<SegmentNumber>& kept)
    KVILT_REQUIRES(maintainer_lock, writer_lock) {
    std::vector<SealedSegment> found;
    const auto& listed = state.manifest().state().log.sealed;
    for (const SegmentNumber number : kept)
        if (std::none_of(listed.begin(), listed.end(), [&](const auto& one) { return one.number == number; }))
            found.push_back({number, static_cast<std::uint32_t>(state.log->used_bytes(number))});
    return found;
}

} // namespace kvilt::inline KVILT_ABI::detail::engine
