// A Redis server and its pool of idle connections.
#pragma once

#include <kvilt/detail/remote/redis/connection.hpp>

#include <atomic>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::redis::detail {

class Server;

// A connection borrowed for one call. The destructor returns it to the pool, or closes it if it cannot be reused.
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

// Thread-safe. The pool grows to one connection per concurrent call.
class Server {
public:
    Server(Endpoint endpoint, const Access& access) : endpoint_(std::move(endpoint)), access_(access) {}

    const Endpoint& endpoint() const noexcept { return endpoint_; }

    // Only Cluster may call this, because it verifies the server's identity. Fails with Errc::unavailable if the server
    // is unreachable.
    Result<Lease> connect(bool replica_reads, const TimeLimit& until) {
        while (std::unique_ptr<Connection> idle = take_idle(replica_reads))
            if (idle->still_open()) return Lease(*this, replica_reads, std::move(idle));
        // An unresponsive server must not use up the call's entire time limit.
        constexpr std::chrono::seconds connect_max(1);
        KVILT_TRY_ASSIGN(made, Connection::open(endpoint_, access_, replica_reads, until.at_most(connect_max)));
        connections_.fetch_add(1, std::memory_order_relaxed);
        return Lease(*this, replica_reads, std::move(made));
    }

    void give_back(bool replica_reads, std::unique_ptr<Connection> connection) noexcept {
        if (connection->reusable()) connection->shrink();
        const std::lock_guard lock(mutex_);
        if (connection->is_broken()) // the others are likely to be dead too, and each would cost a write
            for (auto& idle : idle_) idle.clear();
        if (!connection->reusable()) return;
        KVILT_TRY_BLOCK { idle_[replica_reads].push_back(std::move(connection)); }
        KVILT_CATCH(...) {} // out of memory: just close the connection
    }

    // The total number of connections opened.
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
    std::vector<std::unique_ptr<Connection>> idle_[2]{}; // indexed by `replica_reads`
    std::atomic<std::uint64_t> connections_{0};
};

inline Lease::~Lease() {
    if (connection_ != nullptr) server_->give_back(replica_reads_, std::move(connection_));
}

} // namespace kvilt::inline KVILT_ABI::remote::redis::detail
