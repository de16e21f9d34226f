// One connection to a Redis server.
#pragma once

#include <kvilt/detail/remote/redis/reply.hpp>
#include <kvilt/detail/remote/redis/request.hpp>
#include <kvilt/detail/remote/redis/server_error.hpp>
#include <kvilt/detail/remote/redis/tls.hpp>

#include <memory>
#include <optional>
#include <string>

namespace kvilt::inline KVILT_ABI::remote::redis::detail {

// Settings shared by all of a store's connections.
struct Access {
    Credentials credentials{};
    std::optional<TlsContext> tls{};
    TimeLimit::Clock::duration timeout{}; // for one blocking read; poll() is used if less time is left
    std::size_t reply_bytes_max = ReplyReader::default_text_bytes_max;
};

// The outcome of sending a command. `lost` means that it was sent in full but not answered, so it may have run.
enum class Delivery : std::uint8_t { answered, not_sent, lost };

// Not thread-safe. The connection is unusable after an error.
class Connection {
public:
    // With `replica_reads`, a replica serves reads itself instead of redirecting them to the primary. Fails with
    // Errc::unavailable, or with Errc::io and EACCES if the server rejects the user.
    static Result<std::unique_ptr<Connection>> open(const Endpoint& to, const Access& access, bool replica_reads,
                                                    const TimeLimit& until) {
        std::unique_ptr<Connection> made(new Connection(access.reply_bytes_max));
        KVILT_TRY_ASSIGN(socket, Socket::connect(to, until));
        made->socket_ = std::move(socket);
        made->socket_.set_wait(access.timeout);
        made->wait_ = access.timeout;
        if (access.tls) {
            KVILT_TRY_ASSIGN(tls, TlsStream::connect(*access.tls, made->socket_, to, until));
            made->tls_.emplace(std::move(tls));
        }
        KVILT_TRY(made->log_in(to, access.credentials, until));
        if (replica_reads) {
            std::string request;
            CommandWriter(request, 1).add("READONLY"); // a standalone server answers with a harmless error
            if (made->exchange(request, until) != Delivery::answered)
                return failure(Errc::unavailable, "connect", to.text(), made->error());
        }
        return made;
    }

    // Sends a command and waits for its reply.
    Delivery exchange(Bytes request, const TimeLimit& until) {
        if (!send(request, until)) {
            // Look for a reply even though sending failed. A server that rejects an oversized value sends an error and
            // then closes the connection.
            const bool refused =
                error_ != ETIMEDOUT && receive(until.at_most(std::chrono::milliseconds(100))) && reply().is_error();
            broken_ = true;
            return refused ? Delivery::answered : Delivery::not_sent;
        }
        return receive(until) ? Delivery::answered : Delivery::lost;
    }

    // Sends one or more commands. Returns false on error, in which case the last command was not completely sent.
    bool send(Bytes bytes, const TimeLimit& until) {
        ++replies_due_;
        while (!bytes.empty()) {
            const Transfer sent = tls_ ? tls_->send(bytes) : socket_.send(bytes);
            if (sent.would_block()) {
                if (!(tls_ ? tls_->wait(socket_, until) : socket_.wait(POLLOUT, until))) return fail(ETIMEDOUT);
            } else if (sent.error != 0 || sent.bytes == 0) {
                return fail(sent.error == 0 ? ECONNRESET : sent.error);
            }
            bytes.remove_prefix(sent.bytes);
        }
        return true;
    }
    // Expects `count` additional replies, for a send() that carries several commands.
    void expect_more(std::size_t count) noexcept { replies_due_ += count; }

    // Waits for the next reply.
    bool receive(const TimeLimit& until) {
        for (bool has_read = false;; has_read = true) {
            const std::optional<bool> complete = reader_.next();
            if (!complete) return fail(EPROTO);
            if (*complete) {
                --replies_due_;
                return true;
            }
            // Check the time here too, because a read never times out if the server keeps sending.
            if (has_read && until.passed()) return fail(ETIMEDOUT);
            char bytes[buffer_bytes];
            const Transfer got = receive_some(bytes, until);
            if (got.error != 0) return fail(got.would_block() ? ETIMEDOUT : got.error);
            if (got.bytes == 0) return fail(ECONNRESET);
            if (!reader_.feed({bytes, got.bytes})) return fail(ENOMEM);
        }
    }

    // Valid until the next call.
    const Reply& reply() const noexcept { return reader_.reply(); }
    int error() const noexcept { return error_; }

    // Whether another call can use this connection. Leftover bytes would be mistaken for that call's reply.
    bool reusable() const noexcept { return !broken_ && replies_due_ == 0 && !reader_.has_unread_bytes(); }
    bool is_broken() const noexcept { return broken_; }
    // Call this if the server is the wrong one, or if a reply does not match its command.
    void abandon() noexcept { broken_ = true; }

    // Whether the server at the other end has passed the identity check recently. Repeating the check finds a demoted
    // primary, a new eviction policy, and a connection that the network has dropped, before a write is sent.
    bool is_verified() const noexcept { return !verified_.passed(); }
    void set_verified() noexcept { verified_ = TimeLimit(std::chrono::seconds(30)); }

    // Checks whether the server closed this connection while it was idle. A write on a dead connection has an unknown
    // outcome, so the extra system call is worthwhile.
    bool still_open() {
        const Socket::Pending pending = socket_.pending();
        if (pending != Socket::Pending::bytes || !tls_) return pending == Socket::Pending::none;
        char unexpected = 0; // the pending bytes may be mere TLS protocol messages, so try to read real data
        return tls_->receive(&unexpected, 1).would_block();
    }
    void shrink() noexcept { reader_.shrink(); }

private:
    static constexpr std::size_t buffer_bytes = 16 * 1024;

    explicit Connection(std::size_t reply_bytes_max) : reader_(reply_bytes_max) {}

    // Errors never quote the server's reply, which might echo the password.
    Result<void> log_in(const Endpoint& to, const Credentials& credentials, const TimeLimit& until) {
        if (credentials.password.empty() && credentials.user.empty()) return {};
        std::string request;
        CommandWriter writer(request, credentials.user.empty() ? 2 : 3);
        writer.add("AUTH");
        if (!credentials.user.empty()) writer.add(credentials.user);
        writer.add(credentials.password);
        if (exchange(request, until) != Delivery::answered)
            return failure(Errc::unavailable, "connect", to.text(), error());
        if (!reply().is_error()) return {};
        if (retry_action_of(reply()) != RetryAction::none)
            return failure(Errc::unavailable, "connect", to.text() + " is not accepting clients at the moment");
        return failure(Errc::io, "connect", to.text() + " rejected the user name or password", EACCES);
    }

    // Usually there is enough time left to wait and read with a single blocking system call.
    Transfer receive_some(char (&to)[buffer_bytes], const TimeLimit& until) {
        if (!tls_ && until.left() > wait_) {
            const Transfer got = socket_.receive_or_wait(to, buffer_bytes);
            if (!got.would_block()) return got;
        }
        for (;;) {
            const Transfer got = tls_ ? tls_->receive(to, buffer_bytes) : socket_.receive(to, buffer_bytes);
            if (!got.would_block()) return got;
            if (!(tls_ ? tls_->wait(socket_, until) : socket_.wait(POLLIN, until))) return {0, ETIMEDOUT};
        }
    }

    bool fail(int error) noexcept {
        broken_ = true;
        error_ = error;
        return false;
    }

    Socket socket_{};
    std::optional<TlsStream> tls_{};
    ReplyReader reader_;
    TimeLimit::Clock::duration wait_{};
    std::size_t replies_due_ = 0;
    int error_ = 0;
    bool broken_ = false;
    TimeLimit verified_{TimeLimit::Clock::duration::zero()};
};

} // namespace kvilt::inline KVILT_ABI::remote::redis::detail
