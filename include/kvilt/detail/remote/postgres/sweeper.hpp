// Deletes erased ranges, expired rows, and the sessions of clients that are gone, in short steps: see procedures.hpp.
//
// Every client sweeps. They skip each other's rows, and those that a commit has locked. A row is deleted only once it
// has been expired for a whole interval, so that the sweeper rarely conflicts with a commit that replaces it.
#pragma once

#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/detail/env/thread.hpp>
#include <kvilt/detail/remote/postgres/call.hpp>

#include <condition_variable>
#include <mutex>
#include <optional>

namespace kvilt::inline KVILT_ABI::remote::postgres::detail {

class Sweeper {
public:
    Sweeper(Client& client, Timeout interval) noexcept : client_(client), interval_(interval) {}
    Sweeper(const Sweeper&) = delete;
    Sweeper& operator=(const Sweeper&) = delete;
    ~Sweeper() {
        {
            const std::lock_guard lock(mutex_);
            stops_ = true;
        }
        stopped_.notify_one();
        if (thread_) thread_->join();
    }

    // The first batch is deleted at once, so that short-lived programs do their share.
    Result<void> start() {
        if (interval_.count() <= 0) return {};
        thread_ = detail::Thread::start([this, status = sweep(true)] { run(status); });
        if (thread_) return {};
        return failure(Errc::io, "start a background thread",
                       "raise the limit on threads (TasksMax, pids.max or ulimit -u), or set .sweep_interval to 0",
                       os::try_again);
    }

    // Deletes the rows under range tombstones on the caller's thread, until `limit` has passed.
    void reclaim_ranges(const TimeLimit& limit) {
        for (auto status = SweepStatus::more; status != SweepStatus::done && !limit.passed(); status = sweep(false))
            detail::os::pause_ns(to_us(pause_after(status)) * 1'000);
    }

private:
    Timeout pause_after(SweepStatus status) const {
        return status == SweepStatus::done ? interval_ : status == SweepStatus::more ? Timeout() : Timeout(100ms);
    }

    void run(SweepStatus status) {
        std::unique_lock lock(mutex_);
        while (!stopped_.wait_for(lock, pause_after(status), [this] { return stops_; })) {
            lock.unlock();
            status = sweep(true);
            lock.lock();
        }
    }

    // After an error, the next sweep tries again. The time limit is short, because open() and close() wait for a sweep.
    SweepStatus sweep(bool with_expired_rows) {
        KVILT_TRY_BLOCK {
            const TimeLimit limit = TimeLimit(client_.request_timeout).at_most(5s);
            auto slot = client_.pool.take(SlotUse::write, limit);
            if (!slot) return SweepStatus::done;
            if (slot->connection == nullptr || !slot->connection->may_write) {
                slot->connection.reset();
                auto made = client_.connector.connect(limit, 2s);
                if (made) slot->connection = std::move(*made);
                if (!made || !slot->connection->may_write) return SweepStatus::done;
            }
            const Statement call(client_.sql().sweep, client_.sql().store(), lock_timeout_ms(*slot->connection, limit),
                                 client_.step_ms(), with_expired_rows ? client_.clock.now() : Parameter(),
                                 to_us(interval_));
            const Reply reply = slot->connection->run({&call, 1}, limit);
            if (needs_new_connection(reply)) slot->connection.reset();
            if (reply.ok()) return static_cast<SweepStatus>(reply.rows.number(0, 0).value_or(0));
        }
        KVILT_CATCH(const std::bad_alloc&) {}
        return SweepStatus::done;
    }

    Client& client_;
    const Timeout interval_;
    std::mutex mutex_{};
    std::condition_variable stopped_{};
    bool stops_ = false;
    std::optional<detail::Thread> thread_{};
};

} // namespace kvilt::inline KVILT_ABI::remote::postgres::detail
