// Tells maintenance how heavily a store is being written.
// docs/design/maintenance.md
#pragma once

#include <kvilt/core/duration.hpp>
#include <kvilt/core/storage/record.hpp>

#include <cstdint>

namespace kvilt::inline KVILT_ABI::detail::engine {

enum class Activity : std::uint8_t {
    busy,    // a memtable fills within 16 seconds, so regular flushes and compactions come soon
    light,   // slower than that
    paused,  // nothing was written between the last two ticks
    resting, // nor for `rest_after`; or, for one tick, the last busy tick was that long ago
};

// Divides time into ticks of about a second. A store counts as busy until its first tick. Not thread-safe.
class WriteActivity {
public:
    static constexpr Duration tick_interval = 1s;
    static constexpr Duration rest_after = 30s;

    // The first tick comes late, because it has the samples read, which a short-lived process would never use.
    void start(Duration now, Sequence published) noexcept {
        ticked_at_ = written_at_ = now + 2 * tick_interval;
        published_ = published;
    }

    Activity current() const noexcept { return current_; }
    bool rests_at(Sequence published) const noexcept {
        return current_ == Activity::resting && published == published_;
    }

    // A timer may fire slightly early after it has fired late.
    bool is_tick_due(Duration now) const noexcept { return now - ticked_at_ >= tick_interval * 7 / 8; }

    // Takes the share of a memtable that has been written since the last call, and returns whether this is a tick.
    bool update(Duration now, Sequence published, double memtables) noexcept {
        memtables_ += memtables;
        if (!is_tick_due(now)) {
            if (published != published_ && current_ > Activity::light) current_ = Activity::light;
            if (16 * memtables_ > 1) current_ = Activity::busy;
            return false;
        }
        if (published != published_) {
            const double seconds = static_cast<double>(to_us(now - ticked_at_)) / 1e6;
            current_ = 16 * memtables_ > seconds ? Activity::busy : Activity::light;
            written_at_ = now;
        } else {
            current_ = now - written_at_ < rest_after ? Activity::paused : Activity::resting;
        }
        if (current_ == Activity::busy) {
            burst_ends_at_ = now + rest_after;
        } else if (now >= burst_ends_at_) { // a heartbeat must not keep the large WAL of a burst
            current_ = Activity::resting;
            burst_ends_at_ = Duration::max();
        }
        ticked_at_ = now;
        published_ = published;
        memtables_ = 0;
        return true;
    }

private:
    Activity current_ = Activity::busy;
    Duration ticked_at_{};
    Duration written_at_{};
    Duration burst_ends_at_ = Duration::max();
    Sequence published_ = 0; // at the last tick
    double memtables_ = 0;   // written since then
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
