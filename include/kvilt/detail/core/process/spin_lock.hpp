// A lock for a few instructions.
#pragma once

#include <kvilt/detail/core/namespaces.hpp>
#include <kvilt/detail/env/os/scheduling.hpp>

#include <atomic>

namespace kvilt::inline KVILT_ABI::detail {

// Used instead of std::mutex in code that a threads::One store needs too.
class SpinLock {
public:
    void lock() noexcept {
        while (held_.exchange(true, std::memory_order_acquire)) os::yield();
    }
    void unlock() noexcept { held_.store(false, std::memory_order_release); }

private:
    std::atomic<bool> held_{false};
};

} // namespace kvilt::inline KVILT_ABI::detail
