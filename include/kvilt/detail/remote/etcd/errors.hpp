// Classifies etcd and gRPC errors: whether the request can be retried, and which error the caller gets.
// docs/decisions/0039-talk-to-etcd-without-generated-code.md
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/detail/remote/namespaces.hpp>

#include <grpc/status.h>
#include <string>
#include <string_view>

namespace kvilt::inline KVILT_ABI::remote::etcd::detail {

enum class Outcome : std::uint8_t {
    refused,      // rejected permanently
    not_executed, // not executed, but a retry may succeed
    needs_token,  // not executed, because the auth token is missing or invalid
    over_quota,   // ambiguous: etcd checks its quota both before and after a write, with the same error
    unknown,      // the request may have been executed, or may still be
};

struct ServerError {
    std::string_view text; // a substring of the server's message
    Outcome outcome;
    Errc code;
    const char* advice;
    int os_code = 0;
};

// The errors that a client can cause or fix. The messages are part of etcd's API: its own clients match on them too.
inline constexpr ServerError server_errors[] = {
    {"invalid auth token", Outcome::needs_token, Errc::io, "the server rejected this user's token", os::access_denied},
    {"revision of auth store is old", Outcome::needs_token, Errc::io, "user permissions are being changed",
     os::access_denied},
    {"user name is empty", Outcome::needs_token, Errc::io,
     "the servers require a user name and password: set .credentials", os::access_denied},
    {"invalid user ID or password", Outcome::refused, Errc::io,
     "the servers rejected the user name or password in .credentials", os::access_denied},
    {"permission denied", Outcome::refused, Errc::io,
     "this user lacks permission: grant its role access to the keys under .prefix (etcdctl role grant-permission)",
     os::access_denied},
    {"authentication is not enabled", Outcome::refused, Errc::not_found, "authentication is disabled on the servers"},
    {"required revision has been compacted", Outcome::refused, Errc::history_unavailable,
     "etcd has compacted this revision: take a new snapshot, or have the servers retain revisions for longer "
     "(--auto-compaction-retention)"},
    {"required revision is a future revision", Outcome::refused, Errc::history_unavailable,
     "etcd does not have this revision, so it was probably restored from a backup: take a new snapshot"},
    {"request is too large", Outcome::refused, Errc::invalid_argument,
     "the request exceeds the servers' limit (1.5 MiB by default): split the value or the batch, or raise "
     "--max-request-bytes"},
    {"received message larger than max", Outcome::refused, Errc::invalid_argument,
     "the request exceeds the servers' limit (1.5 MiB by default): split the value or the batch, or raise "
     "--max-request-bytes"},
    {"too many operations in txn request", Outcome::refused, Errc::invalid_argument,
     "the request exceeds the servers' limit (about 70,000 reads and writes by default): split the batch, or raise "
     "--max-txn-ops"},
    {"database space exceeded", Outcome::over_quota, Errc::full,
     "etcd has reached its quota: compact and defragment it and run etcdctl alarm disarm, or raise "
     "--quota-backend-bytes"},
    {"requested lease not found", Outcome::refused, Errc::not_found, "the value's lease has expired"},
    {"key not found", Outcome::refused, Errc::conflict, "another write changed a key that this write depends on"},
    {"lease already exists", Outcome::refused, Errc::exists, "the lease already exists"},
    {"corrupt cluster", Outcome::refused, Errc::corruption, "the members' data is inconsistent: restore the cluster"},
    {"too many requests", Outcome::not_executed, Errc::unavailable, "the servers are overloaded"},
    {"no leader", Outcome::not_executed, Errc::unavailable, "a majority of the cluster is unreachable"},
    {"rpc not supported for learner", Outcome::not_executed, Errc::unavailable,
     "the server is a learner and is still catching up"},
};

inline const ServerError* find_error(std::string_view message) {
    for (const ServerError& one : server_errors)
        if (message.find(one.text) != std::string_view::npos) return &one;
    return nullptr;
}

inline Outcome outcome_of(grpc_status_code status, std::string_view message) {
    if (const ServerError* const known = find_error(message)) return known->outcome;
    switch (status) {
    case GRPC_STATUS_INVALID_ARGUMENT:
    case GRPC_STATUS_NOT_FOUND:
    case GRPC_STATUS_ALREADY_EXISTS:
    case GRPC_STATUS_PERMISSION_DENIED:
    case GRPC_STATUS_UNAUTHENTICATED:
    case GRPC_STATUS_FAILED_PRECONDITION:
    case GRPC_STATUS_OUT_OF_RANGE:
    case GRPC_STATUS_UNIMPLEMENTED:
        return Outcome::refused;
    default:
        return Outcome::unknown;
    }
}

// Builds the error for a request whose outcome is known.
[[KVILT_COLD, KVILT_NOINLINE]] inline std::unexpected<Error> rejection(const char* operation,
                                                                       std::string_view message) {
    if (const ServerError* const known = find_error(message))
        return failure(known->code, operation, known->advice, known->os_code);
    return failure(Errc::io, operation, "the server rejected the request: " + std::string(message));
}

} // namespace kvilt::inline KVILT_ABI::remote::etcd::detail
