// The connections to one member of an etcd cluster.
#pragma once

#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/detail/remote/endpoint.hpp>
#include <kvilt/detail/remote/etcd/rpc.hpp>
#include <kvilt/remote/etcd_options.hpp>

#include <array>
#include <atomic>
#include <cstdio>
#include <grpc/grpc_security.h>
#include <memory>
#include <string>
#include <vector>

#if __has_include(<grpc/credentials.h>) // newer gRPC versions moved parts of grpc_security.h here
#include <grpc/credentials.h>
#endif

namespace kvilt::inline KVILT_ABI::remote::etcd::detail {

enum class Method : std::uint8_t {
    range,
    put,
    erase,
    transaction,
    grant_lease,
    authenticate,
    status,
    watch,
    member_list,
    revoke_lease,
    list_lease,
    count_
};

inline constexpr const char* method_paths[] = {"/etcdserverpb.KV/Range",
                                               "/etcdserverpb.KV/Put",
                                               "/etcdserverpb.KV/DeleteRange",
                                               "/etcdserverpb.KV/Txn",
                                               "/etcdserverpb.Lease/LeaseGrant",
                                               "/etcdserverpb.Auth/Authenticate",
                                               "/etcdserverpb.Maintenance/Status",
                                               "/etcdserverpb.Watch/Watch",
                                               "/etcdserverpb.Cluster/MemberList",
                                               "/etcdserverpb.Lease/LeaseRevoke",
                                               "/etcdserverpb.Lease/LeaseTimeToLive"};

// Connects on first use, and reconnects after a failure. Thread-safe.
//
// After a failure, the same address may lead to another cluster. gRPC reconnects only when a call starts, and the
// client calls is_verified() before each call, so a verification never outlives its TCP connection.
class Connection {
public:
    Connection(const std::string& endpoint, grpc_channel_credentials* credentials, const grpc_channel_args& arguments)
        : channel_(grpc_channel_create(endpoint.c_str(), credentials, &arguments)) {
        for (std::size_t n = 0; n < methods_.size(); ++n)
            methods_[n] = grpc_channel_register_call(channel_, method_paths[n], nullptr, nullptr);
    }
    Connection(const Connection&) = delete;
    Connection& operator=(const Connection&) = delete;
    ~Connection() { grpc_channel_destroy(channel_); }

    grpc_channel* channel() const noexcept { return channel_; }
    void* method(Method one) const noexcept { return methods_[static_cast<std::size_t>(one)]; }

    // Whether the channel is connected to a server that has reported the right cluster ID.
    bool is_verified() noexcept {
        if (grpc_channel_check_connectivity_state(channel_, 0) != GRPC_CHANNEL_READY) set_verified(false);
        return verified_.load();
    }
    void set_verified(bool verified) noexcept { verified_.store(verified); }
    bool has_failed() const {
        return grpc_channel_check_connectivity_state(channel_, 0) == GRPC_CHANNEL_TRANSIENT_FAILURE;
    }

private:
    grpc_channel* channel_;
    std::array<void*, static_cast<std::size_t>(Method::count_)> methods_{};
    std::atomic<bool> verified_{false};
};

struct Server {
    std::string endpoint{};
    bool discovered = false; // false if it is listed in Options::endpoints
    std::vector<std::unique_ptr<Connection>> connections{};
};

// Reads the PEM file at `path`. `option` names the option in error messages.
inline Result<std::string> read_pem(const char* option, const std::string& path) {
    std::string text;
    std::FILE* const file = std::fopen(path.c_str(), "re");
    if (file == nullptr)
        return failure(Errc::invalid_option, "open store", std::string(option) + " " + path + " cannot be read",
                       os::last_error());
    char part[4096];
    for (std::size_t count = 0; (count = std::fread(part, 1, sizeof part, file)) != 0;) text.append(part, count);
    std::fclose(file);
    return text;
}

// The deleter for credentials from grpc_..._credentials_create().
struct ReleaseCredentials {
    void operator()(grpc_channel_credentials* one) const { grpc_channel_credentials_release(one); }
};
using ChannelCredentials = std::unique_ptr<grpc_channel_credentials, ReleaseCredentials>;

inline Result<ChannelCredentials> make_credentials(const Tls& tls) {
    if (!tls.enabled) return ChannelCredentials(grpc_insecure_credentials_create());
    std::string authorities;
    std::string key;
    std::string certificate;
    const auto read = [](const char* option, const std::string& path, std::string& to) -> Result<void> {
        if (path.empty()) return {};
        KVILT_TRY_ASSIGN(text, read_pem(option, path));
        to = std::move(text);
        return {};
    };
    KVILT_TRY(read(".tls.ca_file", tls.ca_file, authorities));
    KVILT_TRY(read(".tls.key_file", tls.key_file, key));
    KVILT_TRY(read(".tls.certificate_file", tls.certificate_file, certificate));
    if (key.empty() != certificate.empty())
        return failure(Errc::invalid_option, "open store",
                       "a client certificate requires both .tls.certificate_file and .tls.key_file");
    grpc_ssl_pem_key_cert_pair pair{key.c_str(), certificate.c_str()};
    return ChannelCredentials(grpc_ssl_credentials_create_ex(authorities.empty() ? nullptr : authorities.c_str(),
                                                             key.empty() ? nullptr : &pair, nullptr, nullptr));
}

inline std::shared_ptr<Server> make_server(const std::string& endpoint, bool discovered, const Options& options,
                                           const ChannelCredentials& credentials) {
    std::vector<grpc_arg> arguments;
    const auto set = [&](const char* name, int value) {
        grpc_arg one{};
        one.type = GRPC_ARG_INTEGER;
        one.key = const_cast<char*>(name);
        one.value.integer = value;
        arguments.push_back(one);
    };
    set(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1); // otherwise all channels to a server share one connection
    set(GRPC_ARG_MAX_RECEIVE_MESSAGE_LENGTH, -1);
    // Detects a dead connection within 13 s. Servers close connections that ping more often than every 5 s.
    set(GRPC_ARG_KEEPALIVE_TIME_MS, 10'000);
    set(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, 3'000);
    set(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0);
    set(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, 100);
    set(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, 2'000);
    set(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, 2'000);
    set(GRPC_ARG_SERVICE_CONFIG_DISABLE_RESOLUTION, 1);
    set(GRPC_ARG_ENABLE_HTTP_PROXY, 0); // ignore the environment's HTTP proxy settings
    if (!options.tls.server_name.empty()) {
        grpc_arg one{};
        one.type = GRPC_ARG_STRING;
        one.key = const_cast<char*>(GRPC_SSL_TARGET_NAME_OVERRIDE_ARG);
        one.value.string = const_cast<char*>(options.tls.server_name.c_str());
        arguments.push_back(one);
    }
    const grpc_channel_args all{arguments.size(), arguments.data()};
    auto server = std::make_shared<Server>(Server{endpoint, discovered, {}});
    while (server->connections.size() < options.connections)
        server->connections.push_back(std::make_unique<Connection>(endpoint, credentials.get(), all));
    return server;
}

} // namespace kvilt::inline KVILT_ABI::remote::etcd::detail
