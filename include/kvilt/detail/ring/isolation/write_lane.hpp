// Hands a client's WAL append to another thread, without allocating and usually without a context switch.
// docs/decisions/0088-keep-clients-out-of-blocking-system-calls.md
//
// Waking a thread takes much longer than a write to the page cache, so both sides spin briefly before they sleep. The
// disks of a ring share their lanes, so that one spinning thread serves all replicas of a write.
//
// 1. A lane belongs to one client from try_post() until take_result() or abandon().
// 2. An abandoned lane stays taken until its write has returned, so a hung disk delays no write to another disk.
#pragma once

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/process/process.hpp>
#include <kvilt/detail/ring/isolation/steady_time.hpp>
#include <kvilt/env/file_system.hpp>
#include <kvilt/env/thread_executor.hpp>

#include <array>
#include <atomic>
#include <condition_variable>
#include <exception>
#include <memory>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Thread-safe. Must be owned by a shared_ptr.
class WriteLane : public std::enable_shared_from_this<WriteLane> {
public:
    static constexpr std::size_t bytes_max = 16_KiB;

    // Starts writing a copy of `bytes`. Returns false if the lane is taken, or if its thread cannot be started.
    bool try_post(File& file, std::uint64_t offset, Bytes bytes) noexcept {
        KVILT_ASSERT(bytes.size() <= bytes_max);
        if (is_taken_.load(std::memory_order_relaxed) || is_taken_.exchange(true)) return false;
        file_ = &file;
        offset_ = offset;
        count_ = bytes.copy(buffer_.data(), bytes.size());
        is_posted_.store(true);
        if (thread_is_awake_.load() || wake_thread()) return true;
        is_posted_.store(false);
        is_taken_.store(false);
        return false;
    }

    // Both return whether the write has ended.
    bool spin_for_result() noexcept { return spin_until_posted_is(false); }
    bool sleep_for_result(std::uint64_t wait_us) {
        std::unique_lock lock(mutex_);
        client_is_away_.store(true);
        if (is_posted_.load()) wait_until(ended_, lock, steady_us() + wait_us);
        client_is_away_.store(false);
        return !is_posted_.load();
    }

    Result<void> take_result() {
        Result<void> result = std::move(result_);
        const std::exception_ptr thrown = thrown_ ? std::exchange(thrown_, nullptr) : nullptr;
        is_taken_.store(false, std::memory_order_release);
        if (thrown) std::rethrow_exception(thrown);
        return result;
    }

    // Has the lane's thread call `on_return` after the write; it must keep the file alive. Returns false instead if the
    // write has ended.
    bool abandon(std::function<void()> on_return) noexcept {
        const std::lock_guard lock(mutex_);
        client_is_away_.store(true);
        if (!is_posted_.load()) return false;
        on_return_ = std::move(on_return);
        return true;
    }

    // Ends the thread, or detaches it if it is stuck. No client may be using the lane.
    void shut_down() noexcept {
        std::unique_lock lock(mutex_);
        stopping_ = true;
        lock.unlock();
        posted_.notify_one();
        if (thread_) is_taken_.load() ? thread_->detach() : thread_->join();
    }

private:
    static constexpr std::uint64_t spin_us = 50;
    static constexpr std::uint64_t linger_us = 1'000'000;
    static constexpr unsigned misses_max = 8;
    static constexpr unsigned misses_until_retry = 512;
    static constexpr unsigned retries = 3; // enough for both threads to get one

    // Spinning is futile if writes are rare or the other thread has no core. It is then suspended for a while.
    bool spin_until_posted_is(bool wanted) noexcept {
        const unsigned misses = misses_.load(std::memory_order_relaxed);
        if (misses < misses_max) {
            if (is_posted_.load() == wanted) return true; // as after a preemption, which is no success of spinning
            for (const std::uint64_t until_us = steady_us() + spin_us; steady_us() < until_us;) {
                if (is_posted_.load() != wanted) continue;
                if (misses != 0) misses_.store(0, std::memory_order_relaxed);
                return true;
            }
        }
        misses_.store(misses < misses_until_retry ? misses + 1 : misses_max - retries, std::memory_order_relaxed);
        return false;
    }

    bool wake_thread() noexcept {
        std::unique_lock lock(mutex_);
        if (thread_runs_) {
            lock.unlock();
            posted_.notify_one();
            return true;
        }
        if (!is_posted_.load()) return true; // the thread made the write before it ended
        if (thread_) std::exchange(thread_, std::nullopt)->join();
        KVILT_TRY_BLOCK {
            thread_ = detail::Thread::start([self = shared_from_this()] { self->work(); });
        }
        KVILT_CATCH(...) {}
        thread_runs_ = thread_.has_value();
        return thread_runs_;
    }

    void work() {
        detail::ThreadState::current().blocks_signals = true; // like every Thread; saves a system call per write
        thread_is_awake_.store(true);
        while (spin_until_posted_is(true) || sleep_for_work()) {
            KVILT_TRY_BLOCK { result_ = file_->write_at(offset_, Bytes(buffer_.data(), count_)); }
            KVILT_CATCH(...) { thrown_ = std::current_exception(); }
            is_posted_.store(false);
            if (client_is_away_.load()) report_end();
        }
    }

    // Returns false if the thread must end.
    bool sleep_for_work() {
        std::unique_lock lock(mutex_);
        thread_is_awake_.store(false);
        const std::uint64_t until_us = steady_us() + linger_us;
        while (!is_posted_.load() && !stopping_ && steady_us() < until_us) wait_until(posted_, lock, until_us);
        thread_runs_ = is_posted_.load();
        thread_is_awake_.store(thread_runs_);
        return thread_runs_;
    }

    void report_end() {
        std::unique_lock lock(mutex_);
        if (is_posted_.load()) return; // the client has left, and the next write is here already
        std::function<void()> on_return = std::exchange(on_return_, nullptr);
        lock.unlock();
        if (!on_return) return ended_.notify_one();
        std::exchange(on_return, nullptr)();
        thrown_ = nullptr;
        client_is_away_.store(false);
        is_taken_.store(false);
    }

    std::atomic<bool> is_taken_{false};
    std::mutex mutex_{}; // guards the following six
    std::condition_variable posted_{};
    std::condition_variable ended_{};
    std::function<void()> on_return_{};
    std::optional<detail::Thread> thread_{};
    bool thread_runs_ = false;
    bool stopping_ = false;

    // Each side announces that it will sleep before it reads is_posted_ for the last time, so no wake-up is lost.
    std::atomic<bool> thread_is_awake_{false};
    std::atomic<bool> client_is_away_{false};
    std::atomic<unsigned> misses_{0};

    // These belong to the lane's thread while is_posted_ is set, and otherwise to the client.
    Result<void> result_{};
    std::exception_ptr thrown_{};
    std::atomic<bool> is_posted_{false};
    File* file_ = nullptr;
    std::uint64_t offset_ = 0;
    std::size_t count_ = 0;
    std::array<char, bytes_max> buffer_{};
};

// The lanes of one ring. Thread-safe.
class WriteLanes {
public:
    WriteLanes() {
        for (auto& lane : lanes_) lane = std::make_shared<WriteLane>();
    }
    WriteLanes(const WriteLanes&) = delete;
    WriteLanes& operator=(const WriteLanes&) = delete;
    ~WriteLanes() {
        for (const auto& lane : lanes_) lane->shut_down();
    }

    // Returns the lane that has started the write, or null if none can take it.
    WriteLane* post(File& file, std::uint64_t offset, Bytes bytes) noexcept {
        if (bytes.size() > WriteLane::bytes_max) return nullptr;
        for (const auto& lane : lanes_)
            if (lane->try_post(file, offset, bytes)) return lane.get();
        return nullptr;
    }

private:
    std::array<std::shared_ptr<WriteLane>, 8> lanes_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
