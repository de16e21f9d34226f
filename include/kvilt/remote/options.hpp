// Options shared by the etcd and Redis clients.
// See docs/guides/etcd_and_redis.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/remote/namespaces.hpp>

#include <cstdint>
#include <string>

namespace kvilt::inline KVILT_ABI::remote {

/// TLS settings for the connections to the servers. All files must be in PEM format.
struct Tls {
    /// Whether to encrypt connections and verify the servers' certificates.
    bool enabled = false;
    /// The path of the CA certificates used to verify the servers. If empty, the system's trust store is used.
    std::string ca_file{};
    /// The path of the client certificate, for servers that require mutual TLS.
    std::string certificate_file{};
    /// The path of the private key for `certificate_file`.
    std::string key_file{};
    /// The host name expected in the servers' certificates. If empty, the host of each endpoint is used.
    std::string server_name{};
};

/// The user name and password for authenticating with the servers. They never appear in errors or statistics.
struct Credentials {
    std::string user{};     ///< The user name. Leave both fields empty if the servers do not require authentication.
    std::string password{}; ///< The user's password.
};

/// Determines how the `.prefix` option and a key are combined into the key's name on the server.
///
/// `open()` fails with `Errc::incompatible` if the store was created with another layout and has no keys in this one,
/// or if `automatic` would create a plain store that overlaps another, as `app/eu/` overlaps `app/`.
enum class KeyLayout : std::uint8_t {
    /// Uses `plain` if the prefix is empty, if it ends with `/` or `:`, or if the store already has keys in the plain
    /// layout. Otherwise uses `terminated`. The first `open()` records the choice on the server. If the prefix calls
    /// for `plain` but the store was created as `terminated`, `open()` fails with `Errc::incompatible`.
    automatic,

    /// The prefix is followed directly by the key, as in kvilt 0.6.0. If you select this explicitly, the store owns
    /// every name that starts with its prefix, including the keys of stores with longer prefixes.
    plain,

    /// The prefix is followed by `#kvilt:keys/` and then the key, so stores with different prefixes never share a key.
    terminated,
};

} // namespace kvilt::inline KVILT_ABI::remote

#include <kvilt/detail/core/restore_macros.def>
