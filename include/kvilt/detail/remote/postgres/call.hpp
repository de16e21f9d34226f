// One request to PostgreSQL: its time limit, its connection and its retries.
#pragma once

#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/detail/env/os/scheduling.hpp>
#include <kvilt/detail/remote/postgres/connector.hpp>
#include <kvilt/detail/remote/postgres/pool.hpp>
#include <kvilt/detail/remote/postgres/store_clock.hpp>

#include <algorithm>
#include <atomic>
#include <ctime>
#include <optional>
#include <span>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::remote::postgres::detail {

// The state that all calls share. Thread-safe.
struct Client {
    Connector connector;
    Pool pool;
    StoreClock clock;
    const Timeout request_timeout;
    std::atomic<std::uint64_t> requests = 0;
    std::atomic<std::uint64_t> retries = 0;
    std::atomic<std::uint64_t> errors = 0;
    std::atomic<std::uint64_t> time_us = 0;

    const Statements& sql() const noexcept { return connector.sql(); }
    // The time that one statement may spend on deleting the rows of a range.
    std::uint64_t step_ms() const noexcept {
        return std::min<std::uint64_t>(static_cast<std::uint64_t>(request_timeout.count()) / 16, 250);
    }
};

// The argument that makes a procedure configure its transaction. The server gives up first, so that a commit that is
// stuck behind a lock has a known outcome.
inline Parameter lock_timeout_ms(const Connection& connection, const TimeLimit& limit) {
    return connection.is_pooled ? Parameter(static_cast<std::uint64_t>(limit.left_ms()) / 4 * 3 + 1) : Parameter();
}

class Call {
public:
    Call(Client& client, const char* operation)
        : client_(client), operation_(operation), limit_(client.request_timeout) {}

    // Adds the call to the statistics.
    template <class T>
    Result<T> counted(Result<T> result) const {
        const auto took = TimeLimit::Clock::now() - (limit_.end() - client_.request_timeout);
        client_.requests.fetch_add(1, std::memory_order_relaxed);
        client_.time_us.fetch_add(to_us(Duration(took)), std::memory_order_relaxed);
        if (!result.ok()) client_.errors.fetch_add(1, std::memory_order_relaxed);
        return result;
    }

    Result<void> take_slot(SlotUse use) {
        KVILT_TRY_ASSIGN(taken, client_.pool.take(use, limit_));
        slot.emplace(std::move(taken));
        return {};
    }

    // Gives the slot a connection that is outside any transaction. An established store waits for a failover, whereas
    // open() waits only for hosts that are silent.
    Result<void> connect(bool is_opening = false) {
        if (slot->connection != nullptr &&
            (!slot->connection->end_transaction() || !client_.connector.is_current(*slot->connection)))
            disconnect();
        std::string why;
        for (std::chrono::seconds patience(2); slot->connection == nullptr; patience = std::min(2 * patience, 64s)) {
            auto made = client_.connector.connect(limit_, patience);
            if (made) {
                slot->connection = std::move(*made);
                break;
            }
            const Error& error = made.error();
            const bool may_change =
                is_opening ? error.os_code == os::timed_out : error == Errc::unavailable || error == Errc::read_only;
            if (!may_change) return std::unexpected(error);
            if (why.empty() || !limit_.passed()) why = error.subject; // an attempt that was cut short says little
            KVILT_TRY(pause(why));
            slot->connection = client_.pool.take_idle(); // the server may have no room for another one
        }
        return {};
    }

    // Like connect(), but fails unless the server accepts writes. One that has refused them before is asked again.
    Result<void> connect_to_write() {
        if (slot->connection != nullptr && !slot->connection->may_write) slot->connection.reset();
        KVILT_TRY(connect());
        return slot->connection->may_write;
    }

    const TimeLimit& limit() const noexcept { return limit_; }

    void disconnect() {
        slot->connection.reset();
        client_.pool.close_idle();
    }

    // Requires a connection, and closes it if it is of no further use. The last query must return a row unless it has
    // not found the store on a suitable server. If its second column has eight bytes, that is the server's time.
    Reply run(std::span<const Statement> script) {
        const Deadline sent = client_.clock.local_time();
        Reply reply = slot->connection->run(script, limit_);
        if (const auto time = reply.rows.number(0, 1); time && reply.ok()) client_.clock.adjust(sent, *time);
        const std::uint32_t header = reply.rows.xid(0, unstamped_column);
        const bool was_reloaded = header != 0 && header != slot->connection->header;
        if (reply.ok() && (reply.rows.size() == 0 || was_reloaded)) reply = wrong_server();
        if (needs_new_connection(reply)) disconnect();
        return reply;
    }

    static Reply wrong_server() {
        return {.state = "25006", .message = "the server has become read-only, or the store was restored or removed"};
    }

    // Runs a script that may safely run more than once.
    Result<Rows> run_until_done(std::span<const Statement> script) {
        for (;;) {
            KVILT_TRY(connect());
            Reply reply = run(script);
            if (reply.ok() && !reply.unreplicated) return std::move(reply.rows);
            KVILT_TRY(pause_after(reply));
        }
    }

    // Waits before the next attempt. Fails if there is no time left for one, or if it would be rejected again.
    Result<void> pause_after(const Reply& reply) {
        if (reply.ok()) return pause("the wait for the synchronous standby was cancelled");
        const bool has_waited_enough = reply.state == "55P03" && limit_.left() < client_.request_timeout / 3;
        if (is_transient(reply) && !has_waited_enough) return pause(reply.message);
        return rejection(operation_, reply);
    }

    std::optional<Pool::Slot> slot{};

private:
    // The first retry is immediate. Later ones back off from 1 ms to 250 ms, with jitter.
    Result<void> pause(const std::string& why) {
        const std::chrono::microseconds wait(pause_us_ / 2 + (pause_us_ == 0 ? 0 : random_id() % (pause_us_ / 2)));
        if (limit_.left() <= wait)
            return failure(Errc::unavailable, operation_,
                           "no primary completed the request within " +
                               std::to_string(client_.request_timeout.count()) + " ms: " + why);
        client_.retries.fetch_add(1, std::memory_order_relaxed);
        detail::os::pause_ns(static_cast<std::uint64_t>(wait.count()) * 1'000);
        pause_us_ = std::clamp<std::uint64_t>(2 * pause_us_, 1'000, 250'000);
        return {};
    }

    Client& client_;
    const char* operation_;
    const TimeLimit limit_;
    std::uint64_t pause_us_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::remote::postgres::detail
