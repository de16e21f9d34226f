// A recursive mutex that may be held across a user's callback.
#pragma once

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/process/process.hpp>

#include <condition_variable>
#include <mutex>

namespace kvilt::inline KVILT_ABI::detail {

// Unlike std::recursive_mutex, it can be unlocked by any thread, because a callback on a fiber may resume on another.
class ReentrantMutex {
public:
    void lock() {
        const std::uint64_t thread = ThreadState::current().id;
        std::unique_lock guard(mutex_);
        while (depth_ != 0 && owner_ != thread) released_.wait(guard);
        owner_ = thread;
        ++depth_;
    }
    void unlock() noexcept {
        const std::lock_guard guard(mutex_);
        KVILT_ASSERT(depth_ != 0);
        if (--depth_ == 0) released_.notify_one();
    }

private:
    std::mutex mutex_{};
    std::condition_variable released_{};
    std::uint64_t owner_ = 0;
    std::size_t depth_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::detail
