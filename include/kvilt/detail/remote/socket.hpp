// A TCP connection with time limits. It never raises SIGPIPE.
#pragma once

#include <kvilt/detail/remote/endpoint.hpp>
#include <kvilt/detail/remote/time_limit.hpp>

#include <cerrno>
#include <cstddef>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>
#include <utility>

namespace kvilt::inline KVILT_ABI::remote::detail {

// The result of a send or receive. `error` is an errno value or 0. Zero bytes without an error means that the peer
// closed the connection.
struct Transfer {
    std::size_t bytes = 0;
    int error = 0;

    bool would_block() const noexcept { return error == EAGAIN || error == EWOULDBLOCK; }
};

// Not thread-safe.
class Socket {
public:
    Socket() = default;
    explicit Socket(int descriptor) noexcept : descriptor_(descriptor) {}
    Socket(Socket&& other) noexcept : descriptor_(std::exchange(other.descriptor_, -1)) {}
    Socket& operator=(Socket&& other) noexcept {
        std::swap(descriptor_, other.descriptor_);
        return *this;
    }
    ~Socket() {
        if (descriptor_ != -1) ::close(descriptor_);
    }

    // Tries each of the host's addresses. Name resolution may overrun `until`. Fails with Errc::unavailable.
    static Result<Socket> connect(const Endpoint& to, const TimeLimit& until) {
        addrinfo hints{};
        hints.ai_socktype = SOCK_STREAM;
        addrinfo* found = nullptr;
        if (const int code = ::getaddrinfo(to.host.c_str(), to.port.c_str(), &hints, &found); code != 0)
            return failure(Errc::unavailable, "connect", to.text() + ": " + ::gai_strerror(code));
        int error = ETIMEDOUT;
        Socket connected;
        for (const addrinfo* address = found; address != nullptr && error != 0; address = address->ai_next) {
            Socket attempt(::socket(address->ai_family, address->ai_socktype, address->ai_protocol));
            error = attempt.descriptor_ == -1 ? errno : attempt.connect_to(*address, until);
            if (error == 0) connected = std::move(attempt);
        }
        ::freeaddrinfo(found);
        if (error != 0) return failure(Errc::unavailable, "connect", to.text(), error);
        return connected;
    }

    // send() and receive() never block.
    Transfer send(Bytes bytes) noexcept {
        return transfer([&] { return ::send(descriptor_, bytes.data(), bytes.size(), no_signal | MSG_DONTWAIT); });
    }
    Transfer receive(char* to, std::size_t bytes_max) noexcept {
        return transfer([&] { return ::recv(descriptor_, to, bytes_max, MSG_DONTWAIT); });
    }
    // Blocks for at most the set_wait() timeout. If a signal interrupts the wait, this returns EAGAIN, because
    // restarting recv() would start the timeout over.
    Transfer receive_or_wait(char* to, std::size_t bytes_max) noexcept {
        const ssize_t bytes = ::recv(descriptor_, to, bytes_max, 0);
        if (bytes >= 0) return {static_cast<std::size_t>(bytes), 0};
        return {0, errno == EINTR ? EAGAIN : errno};
    }
    void set_wait(TimeLimit::Clock::duration duration) noexcept {
        const auto us = std::chrono::ceil<std::chrono::microseconds>(duration).count();
        timeval time{};
        time.tv_sec = static_cast<decltype(time.tv_sec)>(us / 1'000'000);
        time.tv_usec = static_cast<decltype(time.tv_usec)>(us % 1'000'000);
        ::setsockopt(descriptor_, SOL_SOCKET, SO_RCVTIMEO, &time, sizeof time);
    }

    // Waits for POLLIN or POLLOUT. Returns false on timeout.
    bool wait(short events, const TimeLimit& until) const {
        for (;;) {
            pollfd one{descriptor_, events, 0};
            const int ready = ::poll(&one, 1, until.left_ms());
            if (ready > 0) return true;
            if (ready == 0 || errno != EINTR) return false;
        }
    }

    // Peeks for unsolicited input from the peer: nothing, some bytes, or the end of the connection.
    enum class Pending { none, bytes, end };
    Pending pending() const noexcept {
        char one = 0;
        const ssize_t got = ::recv(descriptor_, &one, 1, MSG_PEEK | MSG_DONTWAIT);
        if (got > 0) return Pending::bytes;
        return got == -1 && (errno == EAGAIN || errno == EWOULDBLOCK) ? Pending::none : Pending::end;
    }

private:
#if defined(MSG_NOSIGNAL)
    static constexpr int no_signal = MSG_NOSIGNAL;
#else
    static constexpr int no_signal = 0; // SO_NOSIGPIPE is used instead
#endif

    template <class Call>
    static Transfer transfer(Call call) noexcept {
        for (;;) {
            const ssize_t bytes = call();
            if (bytes >= 0) return {static_cast<std::size_t>(bytes), 0};
            if (errno != EINTR) return {0, errno};
        }
    }

    // Returns an errno or 0.
    int connect_to(const addrinfo& address, const TimeLimit& until) {
        const int on = 1;
        ::fcntl(descriptor_, F_SETFD, FD_CLOEXEC);
        const int flags = ::fcntl(descriptor_, F_GETFL);
        ::fcntl(descriptor_, F_SETFL, flags | O_NONBLOCK);
        ::setsockopt(descriptor_, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
        ::setsockopt(descriptor_, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
#if defined(SO_NOSIGPIPE)
        ::setsockopt(descriptor_, SOL_SOCKET, SO_NOSIGPIPE, &on, sizeof on);
#endif
        if (::connect(descriptor_, address.ai_addr, address.ai_addrlen) == -1) {
            if (errno != EINPROGRESS) return errno;
            if (!wait(POLLOUT, until)) return ETIMEDOUT;
            int error = 0;
            socklen_t bytes = sizeof error;
            if (::getsockopt(descriptor_, SOL_SOCKET, SO_ERROR, &error, &bytes) == -1) return errno;
            if (error != 0) return error;
        }
        return ::fcntl(descriptor_, F_SETFL, flags) == -1 ? errno : 0;
    }

    int descriptor_ = -1;
};

} // namespace kvilt::inline KVILT_ABI::remote::detail
