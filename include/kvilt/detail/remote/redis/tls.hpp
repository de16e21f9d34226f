// TLS over a Socket, using OpenSSL.
#pragma once

#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/remote/socket.hpp>
#include <kvilt/remote/options.hpp>

#include <memory>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <string>

namespace kvilt::inline KVILT_ABI::remote::redis::detail {

// The TLS configuration shared by all of a store's connections. Thread-safe after construction.
class TlsContext {
public:
    // Fails with Errc::invalid_option if a file is unreadable or has invalid contents.
    static Result<TlsContext> make(const Tls& options) {
        TlsContext made;
        made.server_name_ = options.server_name;
        SSL_CTX* const context = ::SSL_CTX_new(::TLS_client_method());
        if (context == nullptr) detail::throw_bad_alloc();
        made.context_.reset(context, ::SSL_CTX_free);
        ::SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION);
        ::SSL_CTX_set_verify(context, SSL_VERIFY_PEER, nullptr);
        // The buffer may move between a partial write and its continuation.
        ::SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
        const auto check = [](int done, const std::string& file) -> Result<void> {
            if (done == 1) return {};
            return failure(Errc::invalid_option, "open store", "TLS cannot use " + file + ": " + last_reason());
        };
        if (options.ca_file.empty())
            KVILT_TRY(check(::SSL_CTX_set_default_verify_paths(context), "the system's CA certificates"));
        else
            KVILT_TRY(
                check(::SSL_CTX_load_verify_locations(context, options.ca_file.c_str(), nullptr), options.ca_file));
        const std::string& certificate = options.certificate_file;
        if (certificate.empty()) return made;
        KVILT_TRY(check(::SSL_CTX_use_certificate_chain_file(context, certificate.c_str()), certificate));
        const std::string& key = options.key_file.empty() ? certificate : options.key_file;
        KVILT_TRY(check(::SSL_CTX_use_PrivateKey_file(context, key.c_str(), SSL_FILETYPE_PEM), key));
        return made;
    }

    SSL_CTX* get() const noexcept { return context_.get(); }
    const std::string& server_name() const noexcept { return server_name_; }

    // Returns the reason for this thread's last OpenSSL error, and clears the error queue.
    static std::string last_reason() {
        const char* const reason = ::ERR_reason_error_string(::ERR_peek_last_error());
        ::ERR_clear_error();
        return reason == nullptr ? "unknown reason" : reason;
    }

private:
    std::shared_ptr<SSL_CTX> context_{};
    std::string server_name_{};
};

// One TLS connection. Not thread-safe. The Socket must not be moved.
class TlsStream {
public:
    // Fails with Errc::io if the server's certificate is rejected, and with Errc::unavailable if the server does not
    // respond or does not speak TLS.
    static Result<TlsStream> connect(const TlsContext& context, Socket& socket, const Endpoint& to,
                                     const TimeLimit& until) {
        TlsStream made(::SSL_new(context.get()));
        BIO* const through = ::BIO_new(method());
        if (made.ssl_ == nullptr || through == nullptr) detail::throw_bad_alloc();
        ::BIO_set_data(through, &socket);
        ::BIO_set_init(through, 1);
        SSL* const ssl = made.ssl_.get();
        ::SSL_set_bio(ssl, through, through);
        const std::string& name = context.server_name().empty() ? to.host : context.server_name();
        // An IP address is matched against a different certificate field than a host name, and is not sent as SNI.
        if (::X509_VERIFY_PARAM_set1_ip_asc(::SSL_get0_param(ssl), name.c_str()) != 1) {
            ::ERR_clear_error();
            if (::SSL_set1_host(ssl, name.c_str()) != 1) detail::throw_bad_alloc();
            ::SSL_set_tlsext_host_name(ssl, name.c_str());
        }
        for (;;) {
            const int returned = ::SSL_connect(ssl);
            if (returned == 1) return made;
            const Transfer failed = made.failed(returned);
            if (!failed.would_block()) {
                const long verified = ::SSL_get_verify_result(ssl);
                if (verified == X509_V_OK)
                    return failure(Errc::unavailable, "connect",
                                   to.text() + ": TLS failed: " + TlsContext::last_reason());
                return failure(Errc::io, "connect",
                               to.text() + " presented a certificate that was rejected: " +
                                   ::X509_verify_cert_error_string(verified));
            }
            if (!made.wait(socket, until))
                return failure(Errc::unavailable, "connect", to.text() + ": the TLS handshake timed out", ETIMEDOUT);
        }
    }

    // send() and receive() never block. If they report would_block(), call wait().
    Transfer send(Bytes bytes) {
        std::size_t sent = 0;
        ::ERR_clear_error(); // SSL_get_error() would blame this call for stale errors
        const int returned = ::SSL_write_ex(ssl_.get(), bytes.data(), bytes.size(), &sent);
        return returned == 1 ? Transfer{sent, 0} : failed(returned);
    }
    Transfer receive(char* to, std::size_t bytes_max) {
        std::size_t got = 0;
        ::ERR_clear_error();
        const int returned = ::SSL_read_ex(ssl_.get(), to, bytes_max, &got);
        return returned == 1 ? Transfer{got, 0} : failed(returned);
    }
    bool wait(const Socket& socket, const TimeLimit& until) const {
        return socket.wait(SSL_want_write(ssl_.get()) != 0 ? POLLOUT : POLLIN, until);
    }

private:
    struct Free {
        void operator()(SSL* ssl) const noexcept { ::SSL_free(ssl); }
    };
    explicit TlsStream(SSL* ssl) noexcept : ssl_(ssl) {}

    Transfer failed(int returned) {
        const int code = ::SSL_get_error(ssl_.get(), returned);
        if (code == SSL_ERROR_WANT_READ || code == SSL_ERROR_WANT_WRITE) return {0, EAGAIN};
        if (code == SSL_ERROR_ZERO_RETURN) return {};
        return {0, ECONNRESET};
    }

    // A custom BIO, because OpenSSL's socket BIO would raise SIGPIPE.
    static const BIO_METHOD* method() {
        static const BIO_METHOD* const made = [] {
            BIO_METHOD* const fresh = ::BIO_meth_new(::BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "kvilt socket");
            if (fresh == nullptr) detail::throw_bad_alloc();
            ::BIO_meth_set_write(fresh, [](BIO* bio, const char* bytes, int size) {
                return finish(bio, socket_of(bio).send({bytes, static_cast<std::size_t>(size)}), BIO_FLAGS_WRITE);
            });
            ::BIO_meth_set_read(fresh, [](BIO* bio, char* to, int size) {
                return finish(bio, socket_of(bio).receive(to, static_cast<std::size_t>(size)), BIO_FLAGS_READ);
            });
            ::BIO_meth_set_ctrl(fresh, [](BIO*, int command, long, void*) -> long {
                return command == BIO_CTRL_FLUSH ? 1 : 0; // nothing is buffered
            });
            return fresh;
        }();
        return made;
    }
    static Socket& socket_of(BIO* bio) { return *static_cast<Socket*>(::BIO_get_data(bio)); }
    static int finish(BIO* bio, Transfer done, int retry) {
        BIO_clear_retry_flags(bio);
        if (done.error == 0) return static_cast<int>(done.bytes);
        if (done.would_block()) BIO_set_flags(bio, retry | BIO_FLAGS_SHOULD_RETRY);
        return -1;
    }

    std::unique_ptr<SSL, Free> ssl_;
};

} // namespace kvilt::inline KVILT_ABI::remote::redis::detail
