// A Redis server, with the connections that no call uses at the moment.
#pragma once

#include <kvilt/detail/remote/redis/connection.hpp>

#include <atomic>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

namespace kvilt::remote::redis {

class Server;

// A connection while a call uses it. The destructor gives it back, or closes it if it cannot be used again.
class Lease {
public:
    Lease() = default;
    Lease(Server& server, bool replica_reads, std::unique_ptr<Connection> connection) noexcept
        : server_(&server), replica_reads_(replica_reads), connection_(std::move(connection)) {}
    Lease(Lease&&) noexcept = default;
    Lease& operator=(Lease&& other) noexcept {
        std::swap(server_, other.server_);
        std::swap(replica_reads_, other.replica_reads_);
        std::swap(connection_, other.connection_);
        return *this;
    }
    inline ~Lease();

    explicit operator bool() const noexcept { return connection_ != nullptr; }
    Connection* operator->() const noexcept { return connection_.get(); }
    Connection& operator*() const noexcept { return *connection_; }

private:
    Server* server_ = nullptr;
    bool replica_reads_ = false;
    std::unique_ptr<Connection> connection_{};
};

// Thread-safe. There are as many connections as threads that make calls at the same time.
class Server {
public:
    Server(Endpoint endpoint, const Access& access) : endpoint_(std::move(endpoint)), access_(access) {}

    const Endpoint& endpoint() const noexcept { return endpoint_; }

    // Only for Cluster, which checks the identity of the server. Errc::unavailable: there is no connection.
    Result<Lease> connect(bool replica_reads, const TimeLimit& until) {
        while (std::unique_ptr<Connection> idle = take_idle(replica_reads))
            if (idle->still_open()) return Lease(*this, replica_reads, std::move(idle));
        // A server that does not accept connections must not take the whole time of the call.
        constexpr std::chrono::seconds connect_max(1);
        KVILT_TRY_ASSIGN(made, Connection::open(endpoint_, access_, replica_reads, until.at_most(connect_max)));
        connections_.fetch_add(1, std::memory_order_relaxed);
        return Lease(*this, replica_reads, std::move(made));
    }

    void give_back(bool replica_reads, std::unique_ptr<Connection> connection) noexcept {
        if (!connection->reusable()) return;
        connection->shrink();
        const std::lock_guard lock(mutex_);
        KVILT_TRY_BLOCK { idle_[replica_reads].push_back(std::move(connection)); }
        KVILT_CATCH(...) {} // without memory for the list, the connection is closed
    }

    // How many it has opened.
    std::uint64_t connections() const noexcept { return connections_.load(std::memory_order_relaxed); }

private:
    std::unique_ptr<Connection> take_idle(bool replica_reads) {
        const std::lock_guard lock(mutex_);
        auto& idle = idle_[replica_reads];
        if (idle.empty()) return nullptr;
        std::unique_ptr<Connection> taken = std::move(idle.back());
        idle.pop_back();
        return taken;
    }

    const Endpoint endpoint_;
    const Access& access_;
    std::mutex mutex_{};
    std::vector<std::unique_ptr<Connection>> idle_[2]{}; // the second for reads that a replica answers
    std::atomic<std::uint64_t> connections_{0};
};

inline Lease::~Lease() {
    if (connection_ != nullptr) server_->give_back(replica_reads_, std::move(connection_));
}

} // namespace kvilt::remote::redis
