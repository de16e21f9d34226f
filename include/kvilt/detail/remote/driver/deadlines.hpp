// The deadlines on which a commit depends.
#pragma once

#include <kvilt/remote/driver.hpp>

#include <mutex>
#include <set>

namespace kvilt::inline KVILT_ABI::remote::detail {

// Returns the deadlines of the guarded entries, up to `last`.
inline std::set<Deadline> deadlines_in(const Guards& guards, Deadline last = no_deadline - 1) {
    std::set<Deadline> deadlines;
    const auto add = [&](const std::vector<KeyGuard>& entries) {
        for (const KeyGuard& entry : entries)
            if (entry.deadline <= last) deadlines.insert(entry.deadline);
    };
    add(guards.keys);
    for (const RangeGuard& range : guards.ranges) add(range.entries);
    return deadlines;
}

// The deadlines of the expired rows that an index build or migration has left out. For a client whose clock is behind,
// those rows would lack their index entries, so their expiry must become final before the result is published.
// Thread-safe.
class SkippedDeadlines {
public:
    void add(Deadline deadline) {
        const std::lock_guard lock(mutex_);
        deadlines_.insert(deadline);
    }

    template <class D>
    Result<void> make_final(D& driver) {
        std::unique_lock lock(mutex_);
        if (deadlines_.empty()) return {};
        const Guards guards{.expired = deadlines_};
        lock.unlock();
        KVILT_TRY(driver.commit(guards, {}, nullptr));
        lock.lock();
        for (const Deadline deadline : guards.expired) deadlines_.erase(deadline);
        return {};
    }

private:
    std::mutex mutex_{};
    std::set<Deadline> deadlines_{};
};

} // namespace kvilt::inline KVILT_ABI::remote::detail
