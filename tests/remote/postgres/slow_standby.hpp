// A synchronous standby that acknowledges each piece of the WAL after a delay, and stores nothing.
#pragma once

#include "postgres_servers.hpp"
#include <atomic>
#include <deque>
#include <endian.h>
#include <poll.h>
#include <thread>

namespace kvilt {

// https://www.postgresql.org/docs/current/protocol-replication.html
class SlowStandby {
public:
    using Delay = std::chrono::milliseconds;

    explicit SlowStandby(const PostgresServers& server) : stream_(server.uri() + "?replication=true") {
        const std::string start = server.sql("SELECT pg_current_wal_flush_lsn()");
        PQclear(PQexec(stream_.get(), ("START_REPLICATION " + start).c_str()));
        thread_ = std::jthread([this](const std::stop_token& stop) {
            while (!stop.stop_requested()) step();
        });
        server.configure("synchronous_standby_names", "*");
        server.sql("CHECKPOINT"); // the checkpointer is the process that turns the setting on
        if (!wait_until([&] { return server.sql("SELECT sync_state FROM pg_stat_replication") == "sync"; }))
            throw std::runtime_error("the standby has not become synchronous");
    }

    // Also applies to the commits that are already waiting.
    void set_delay(Delay delay) noexcept { delay_ = delay; }
    void stall() noexcept { set_delay(std::chrono::hours(1)); }

private:
    using Time = std::chrono::steady_clock;

    void step() {
        std::chrono::nanoseconds wait = Delay(10);
        if (!pending_.empty()) wait = std::clamp(pending_.front().first + delay_.load() - Time::now(), {}, wait);
        const timespec timeout{0, wait.count()};
        pollfd socket{PQsocket(stream_.get()), POLLIN, 0};
        ::ppoll(&socket, 1, &timeout, nullptr);
        PQconsumeInput(stream_.get());
        char* message = nullptr;
        for (int size = 0; (size = PQgetCopyData(stream_.get(), &message, 1)) > 0; PQfreemem(message)) {
            std::uint64_t start = 0;
            std::copy_n(message + 1, sizeof start, reinterpret_cast<char*>(&start));
            if (message[0] == 'w')
                pending_.emplace_back(Time::now(), be64toh(start) + static_cast<unsigned>(size) - 25);
        }
        std::uint64_t end = 0;
        for (; !pending_.empty() && pending_.front().first + delay_.load() <= Time::now(); pending_.pop_front())
            end = htobe64(pending_.front().second);
        if (end == 0) return;
        char reply[34]{'r'}; // the positions that are written, flushed and applied
        for (const int offset : {1, 9, 17}) std::copy_n(reinterpret_cast<char*>(&end), sizeof end, reply + offset);
        PQputCopyData(stream_.get(), reply, sizeof reply);
        PQflush(stream_.get());
    }

    SqlSession stream_;
    std::atomic<Delay> delay_{};
    std::deque<std::pair<Time::time_point, std::uint64_t>> pending_{};
    std::jthread thread_{};
};

} // namespace kvilt
