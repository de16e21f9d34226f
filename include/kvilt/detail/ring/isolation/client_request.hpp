// Runs the operation behind a client's call until it has its quorum or times out.
// docs/decisions/0075-finish-requests-at-their-quorum.md
#pragma once

#include <kvilt/detail/core/process/process.hpp>
#include <kvilt/detail/ring/isolation/mailbox.hpp>
#include <kvilt/detail/ring/protocol/operation.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// The timers that all requests of a ring share. Thread-safe.
class RequestTimers {
public:
    explicit RequestTimers(std::uint64_t timeout_us) noexcept : timeout_us_(timeout_us) {}

    std::uint64_t timeout_us() const noexcept { return timeout_us_; }

    // Gives the requests that are waiting their whole timeout again.
    void restart_timeouts(std::uint64_t now_us) noexcept { earliest_deadline_us_.store(now_us + timeout_us_); }
    std::uint64_t earliest_deadline_us() const noexcept { return earliest_deadline_us_.load(); }

    // A read is hedged once it has taken four times as long as the average read that waits for a device. That keeps the
    // extra reads to a few percent on any kind of disk (Dean and Barroso, "The Tail at Scale", 2013).
    std::uint64_t hedge_after_us() const noexcept {
        return std::clamp<std::uint64_t>(4 * read_us_.load(std::memory_order_relaxed), 1'000, 100'000);
    }
    // Concurrent calls may lose a sample. Samples are capped, so that one slow node cannot raise the average much.
    void add_read(std::uint64_t taken_us) noexcept {
        const std::uint64_t average_us = read_us_.load(std::memory_order_relaxed);
        read_us_.store((15 * average_us + std::min(taken_us, 2 * average_us + 100)) / 16, std::memory_order_relaxed);
    }

private:
    const std::uint64_t timeout_us_;
    std::atomic<std::uint64_t> read_us_{250};
    std::atomic<std::uint64_t> earliest_deadline_us_{0};
};

// While run() is active, the nodes find this object through current(), and queue the messages that would make its
// thread wait. All other operations, such as repairs, call the nodes directly. A request whose messages are all served
// directly allocates nothing and never reads the clock.
class ClientRequest {
public:
    enum class Kind : bool { read, write };

    [[KVILT_ALWAYS_INLINE]] ClientRequest(Operation& operation, Kind kind, RequestTimers& timers) noexcept
        : operation_(operation), timers_(timers), kind_(kind) {
        detail::ThreadState::current().client_request = this;
    }
    ClientRequest(const ClientRequest&) = delete;
    ClientRequest& operator=(const ClientRequest&) = delete;
    [[KVILT_ALWAYS_INLINE]] ~ClientRequest() {
        detail::ThreadState::current().client_request = nullptr;
        if (mailbox_ != nullptr) mailbox_->close();
    }

    static ClientRequest* current() noexcept { return detail::ThreadState::current().client_request; }

    // Call this after starting the operation, unless it is done already.
    [[KVILT_NOINLINE]] void wait() {
        const std::uint64_t began_us = steady_us();
        std::uint64_t hedge_at_us = began_us + timers_.hedge_after_us();
        for (bool has_retried = false; !operation_.done();) {
            if (mailbox_ == nullptr || mailbox_->is_exhausted()) {
                std::exchange(has_retried, true) ? operation_.expire() : operation_.retry();
            } else if (const auto reply = mailbox_->take(std::min(hedge_at_us, deadline_us()))) {
                operation_.reply(reply->message());
                has_retried = false;
            }
            const std::uint64_t now_us = steady_us();
            if (operation_.done()) break;
            if (now_us >= deadline_us()) return operation_.expire();
            if (now_us < hedge_at_us) continue;
            operation_.hedge();
            hedge_at_us = now_us + hedge_interval_us;
        }
        if (kind_ == Kind::read && mailbox_ != nullptr) timers_.add_read(steady_us() - began_us);
    }

    // Returns the mailbox for the reply to a message that was sent with `sink`, or null if nobody wants that reply.
    std::shared_ptr<Mailbox> mailbox_for(const ReplySink& sink) {
        if (&sink != &operation_) return nullptr;
        if (mailbox_ == nullptr) mailbox_ = std::make_shared<Mailbox>();
        return mailbox_;
    }

    // The timeout counts from the first time that the request has to wait.
    std::uint64_t deadline_us() noexcept {
        if (deadline_us_ == 0) deadline_us_ = steady_us() + timers_.timeout_us() + operation_.extra_time_us();
        return std::max(deadline_us_, timers_.earliest_deadline_us());
    }

private:
    static constexpr std::uint64_t hedge_interval_us = 20'000; // how soon a waiting request learns of a new suspect

    Operation& operation_;
    RequestTimers& timers_;
    Kind kind_;
    std::uint64_t deadline_us_ = 0;
    std::shared_ptr<Mailbox> mailbox_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
