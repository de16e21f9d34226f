// Options that the clients of all engines on other machines have in common.
// docs/guides/etcd_and_redis.md
#pragma once

#include <cstdint>
#include <string>

namespace kvilt::remote {

// Encryption between this client and the servers. Files are in PEM format.
struct Tls {
    bool enabled = false;
    std::string ca_file{};          // who may sign the servers' certificates; empty: whom this machine trusts
    std::string certificate_file{}; // of this client, if the servers want to see one
    std::string key_file{};         // of that certificate
    std::string server_name{};      // in the servers' certificates; empty: the host of the endpoint
};

// No error and no statistics contain them.
struct Credentials {
    std::string user{};
    std::string password{};
};

/// How the name of a key on the server is formed from `.prefix` and the key. docs/formats/remote.md
enum class KeyLayout : std::uint8_t {
    /// Plain if the prefix is empty or ends with '/' or ':', or if the store already has plain keys; otherwise
    /// terminated. The first open() records the choice on the server.
    automatic,
    /// The prefix, then the key, as in kvilt 0.6.0. If you set this explicitly, the store owns every name that starts
    /// with its prefix, including those of stores with longer prefixes.
    plain,
    /// The prefix, "#kvilt:keys/", then the key. The store shares no key with a store that has another prefix.
    terminated,
};

} // namespace kvilt::remote
