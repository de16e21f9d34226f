// The threads of a pool that grows on demand, and shrinks again after a burst.
#pragma once

#include <kvilt/detail/ring/isolation/steady_time.hpp>
#include <kvilt/env/thread_executor.hpp>

#include <condition_variable>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Idle threads end once the pool has not been fully busy for a second. A timeout for each thread would never expire
// under light traffic, which wakes the threads in rotation. One thread stays, so that the pool keeps working when the
// process reaches its thread limit.
//
// All calls require the pool's lock.
class ElasticThreads {
public:
    std::size_t size() const noexcept { return threads_.size(); }
    std::size_t idle() const noexcept { return idle_; }

    template <class Work>
    bool start(Work work) noexcept {
        KVILT_TRY_BLOCK {
            threads_.reserve(threads_.size() + 2); // so that release() does not allocate
            const auto thread = detail::Thread::start(std::move(work));
            if (!thread) return false;
            threads_.push_back(*thread);
        }
        KVILT_CATCH(...) { return false; }
        return true;
    }

    // Waits until has_work() holds. Returns false if the calling thread must release the lock and end instead.
    template <class HasWork>
    bool wait(std::condition_variable& changed, std::unique_lock<std::mutex>& lock, HasWork has_work) {
        while (!has_work()) {
            const std::uint64_t until_us = size() > 1 ? all_busy_us_ + linger_us : ~std::uint64_t{0};
            if (steady_us() >= until_us) return retire(), false;
            ++idle_;
            wait_until(changed, lock, until_us);
            --idle_;
        }
        if (idle_ == 0) all_busy_us_ = steady_us();
        return true;
    }

    // Returns the threads that the caller must join or detach, after it has released the lock.
    std::vector<detail::Thread> release() noexcept {
        if (retired_) threads_.push_back(*std::exchange(retired_, std::nullopt));
        return std::exchange(threads_, {});
    }

private:
    static constexpr std::uint64_t linger_us = 1'000'000;

    // A detached thread could outlive a plugin that contains this code, so each joins its predecessor.
    void retire() noexcept {
        if (retired_) retired_->join();
        const auto self =
            std::find_if(threads_.begin(), threads_.end(), [](const auto& each) { return each.is_current(); });
        retired_ = *self;
        threads_.erase(self);
    }

    std::vector<detail::Thread> threads_{};
    std::optional<detail::Thread> retired_{};
    std::size_t idle_ = 0;
    std::uint64_t all_busy_us_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
