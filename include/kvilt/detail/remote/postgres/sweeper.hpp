// Deletes expired rows, and the sessions of clients that are gone.
//
// Every client sweeps. They skip each other's rows, and those that a commit has locked. A row is deleted only once it
// has been expired for a whole interval, which leaves room for clients whose clocks are a little behind.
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
    Sweeper(Client& client, const Clock& clock, Timeout interval) noexcept
        : client_(client), clock_(clock), interval_(interval) {}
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
        thread_ = detail::Thread::start([this, has_more = sweep()] { run(has_more); });
        if (thread_) return {};
        return failure(Errc::io, "start a background thread",
                       "raise the limit on threads (TasksMax, pids.max or ulimit -u), or set .sweep_interval to 0",
                       os::try_again);
    }

private:
    void run(bool has_more) {
        std::unique_lock lock(mutex_);
        while (!stopped_.wait_for(lock, has_more ? Timeout() : interval_, [this] { return stops_; })) {
            lock.unlock();
            has_more = sweep();
            lock.lock();
        }
    }

    // Returns whether more rows have expired. After an error, such as a missing permission, the next sweep tries again.
    // The time limit is short, because open() and close() wait for a sweep.
    bool sweep() {
        KVILT_TRY_BLOCK {
            const TimeLimit limit = TimeLimit(client_.request_timeout).at_most(5s);
            auto slot = client_.pool.take(false, limit);
            if (!slot) return false;
            if (slot->connection == nullptr) {
                auto made = client_.connector.connect(limit, 2s);
                if (!made) return false;
                slot->connection = std::move(*made);
            }
            const Statements& sql = client_.sql();
            const Statement script[]{sql.begin_commit,
                                     sql.sweep_sessions,
                                     {sql.sweep_rows, to_us(clock_.wall_time()), to_us(interval_)},
                                     sql.commit};
            const Reply reply = slot->connection->run(script, limit);
            if (needs_new_connection(reply)) slot->connection.reset();
            return reply.ok() && reply.rows.number(0, 0) == swept_rows_max;
        }
        KVILT_CATCH(const std::bad_alloc&) {}
        return false;
    }

    Client& client_;
    const Clock& clock_;
    const Timeout interval_;
    std::mutex mutex_{};
    std::condition_variable stopped_{};
    bool stops_ = false;
    std::optional<detail::Thread> thread_{};
};

} // namespace kvilt::inline KVILT_ABI::remote::postgres::detail
