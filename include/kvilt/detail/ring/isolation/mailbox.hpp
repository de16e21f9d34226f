// Carries replies from the threads of the nodes to the client that is waiting for them.
#pragma once

#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/ring/isolation/steady_time.hpp>
#include <kvilt/detail/ring/protocol/owned_message.hpp>

#include <atomic>
#include <condition_variable>
#include <deque>
#include <memory>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Shared by a client's request and its queued messages, which may outlive it. Thread-safe.
class Mailbox {
public:
    // Each call of expect() must be followed by one call of deliver().
    void expect() {
        const std::lock_guard lock(mutex_);
        ++expected_;
    }
    // `reply` is null if the node has dropped the message.
    void deliver(std::unique_ptr<OwnedMessage> reply) noexcept {
        {
            const std::lock_guard lock(mutex_);
            --expected_;
            KVILT_TRY_BLOCK {
                if (reply != nullptr && is_open()) replies_.push_back(std::move(reply));
            }
            KVILT_CATCH(...) {} // a lost reply
        }
        changed_.notify_one();
    }

    // Whether no reply is left or can still arrive.
    bool is_exhausted() const {
        const std::lock_guard lock(mutex_);
        return expected_ == 0 && replies_.empty();
    }

    // Returns the next reply, or null if the mailbox is exhausted or steady_us() reaches `until_us`.
    std::unique_ptr<OwnedMessage> take(std::uint64_t until_us) {
        std::unique_lock lock(mutex_);
        while (replies_.empty()) {
            if (expected_ == 0 || steady_us() >= until_us) return nullptr;
            wait_until(changed_, lock, until_us);
        }
        std::unique_ptr<OwnedMessage> reply = std::move(replies_.front());
        replies_.pop_front();
        return reply;
    }

    // The client has its result. Its queued reads are no longer needed, but its writes still are.
    void close() noexcept { open_.store(false, std::memory_order_relaxed); }
    bool is_open() const noexcept { return open_.load(std::memory_order_relaxed); }

private:
    mutable std::mutex mutex_{};
    std::condition_variable changed_{};
    std::deque<std::unique_ptr<OwnedMessage>> replies_{};
    std::size_t expected_ = 0;
    std::atomic<bool> open_{true};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
