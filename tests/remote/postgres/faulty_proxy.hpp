// A TCP proxy that cuts connections at chosen points.
#pragma once

#include "../server_process.hpp"
#include <arpa/inet.h>
#include <atomic>
#include <functional>
#include <list>
#include <mutex>
#include <netinet/tcp.h>
#include <poll.h>
#include <string>
#include <thread>

namespace kvilt {

class FaultyProxy {
public:
    enum class Fate {
        pass,
        cut,  // the bytes are lost, and both sides see the connection close
        hold, // only the client sees it close, and the server gets the bytes in deliver_held()
    };
    // Sees, and may change, each chunk of bytes. Called on the proxy's thread.
    using Filter = std::function<Fate(bool to_server, std::string& bytes)>;

    // Clients can connect at once, but nothing is forwarded before start().
    explicit FaultyProxy(ServerAddress server) : server_(std::move(server)) {
        const sockaddr_in own = socket_address(address_);
        if (::bind(listener_, reinterpret_cast<const sockaddr*>(&own), sizeof own) != 0 || ::listen(listener_, 64) != 0)
            throw std::runtime_error("the proxy cannot listen");
    }
    ~FaultyProxy() {
        thread_ = {};
        for (const Link& link : links_) close(link);
        for (const auto& [server, bytes] : held_) ::close(server);
        ::close(listener_);
    }

    const ServerAddress& address() const noexcept { return address_; }

    void start() {
        thread_ = std::jthread([this](const std::stop_token& stop) {
            while (!stop.stop_requested()) step();
        });
    }
    void set_filter(Filter filter) {
        const std::lock_guard lock(mutex_);
        filter_ = std::move(filter);
    }
    // Gives the next chunk in that direction which contains `text` this fate.
    void fail_once(bool to_server, std::string text, Fate fate) {
        set_filter([=, done = false](bool direction, std::string& bytes) mutable {
            if (done || direction != to_server || !bytes.contains(text)) return Fate::pass;
            done = true;
            return fate;
        });
    }
    // Sends new connections to another server, as a changed DNS record does.
    void redirect(ServerAddress server) {
        const std::lock_guard lock(mutex_);
        server_ = std::move(server);
    }
    // The open connections will be cut when they are next used, as by a NAT that has forgotten them.
    void forget_connections() noexcept { ++epoch_; }
    int faults() const noexcept { return faults_; }

    // Returns once the server has executed the held bytes.
    void deliver_held() {
        const std::lock_guard lock(mutex_);
        for (const auto& [server, bytes] : std::exchange(held_, {})) {
            send_all(server, bytes);
            ::shutdown(server, SHUT_WR);
            while (!receive(server).empty()) {
            }
            ::close(server);
        }
    }

private:
    struct Link {
        int client;
        int server;
        int epoch;
    };

    static sockaddr_in socket_address(const ServerAddress& place) {
        sockaddr_in address{};
        address.sin_family = AF_INET;
        address.sin_port = htons(place.port);
        ::inet_pton(AF_INET, place.host.c_str(), &address.sin_addr);
        return address;
    }
    static void close(const Link& link) {
        for (const int socket : {link.client, link.server}) {
            ::shutdown(socket, SHUT_RDWR); // a forked child may have a copy
            ::close(socket);
        }
    }
    static std::string receive(int socket) {
        char buffer[65'536];
        return {buffer, static_cast<std::size_t>(std::max<ssize_t>(::recv(socket, buffer, sizeof buffer, 0), 0))};
    }
    static bool send_all(int socket, const std::string& bytes) {
        return ::send(socket, bytes.data(), bytes.size(), MSG_NOSIGNAL) == static_cast<ssize_t>(bytes.size());
    }

    void step() {
        std::vector<pollfd> sockets{{listener_, POLLIN, 0}};
        for (const Link& link : links_)
            sockets.insert(sockets.end(), {{link.client, POLLIN, 0}, {link.server, POLLIN, 0}});
        ::poll(sockets.data(), sockets.size(), 20);
        const pollfd* polled = &sockets[0] + 1;
        for (auto link = links_.begin(); link != links_.end(); polled += 2) {
            const bool stays =
                (polled[0].revents == 0 || forward(*link, true)) && (polled[1].revents == 0 || forward(*link, false));
            if (!stays) close(*link);
            link = stays ? std::next(link) : links_.erase(link);
        }
        if (sockets[0].revents != 0) accept();
    }

    void accept() {
        const Link link{::accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC),
                        ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), epoch_};
        const int on = 1;
        for (const int socket : {link.client, link.server})
            ::setsockopt(socket, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
        const std::lock_guard lock(mutex_);
        const sockaddr_in server = socket_address(server_);
        if (::connect(link.server, reinterpret_cast<const sockaddr*>(&server), sizeof server) != 0) return close(link);
        links_.push_back(link);
    }

    bool forward(Link& link, bool to_server) {
        std::string bytes = receive(to_server ? link.client : link.server);
        if (bytes.empty() || link.epoch != epoch_) return false;
        const std::lock_guard lock(mutex_);
        const Fate fate = filter_ ? filter_(to_server, bytes) : Fate::pass;
        if (fate == Fate::pass) return send_all(to_server ? link.server : link.client, bytes);
        ++faults_;
        if (fate == Fate::hold) held_.emplace_back(std::exchange(link.server, -1), std::move(bytes));
        return false;
    }

    ServerAddress server_;
    const ServerAddress address_{"127.0.0.1", free_port()};
    const int listener_ = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    std::list<Link> links_{};
    std::mutex mutex_{};
    Filter filter_{};
    std::vector<std::pair<int, std::string>> held_{};
    std::atomic<int> faults_ = 0;
    std::atomic<int> epoch_ = 0;
    std::jthread thread_{};
};

} // namespace kvilt
