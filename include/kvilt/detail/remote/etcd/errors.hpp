// What an error of etcd or of the connection means for a request: whether it may be sent again, and what the caller
// gets.
// docs/decisions/0039-the-client-of-etcd-has-no-generated-code.md
#pragma once

#include <kvilt/core/result.hpp>

#include <cerrno>
#include <grpc/status.h>
#include <string>
#include <string_view>

namespace kvilt::remote::etcd {

enum class Outcome : std::uint8_t {
    refused,     // for a reason that remains
    not_begun,   // the server has done nothing, and may do it later
    needs_token, // the server has done nothing, because it does not know this client any more
    over_quota,  // etcd checks its quota before and after it executes a write, and reports both failures alike
    unknown,     // the request may have been executed, or may still be
};

struct ServerError {
    std::string_view text; // in the server's message
    Outcome outcome;
    Errc code;
    const char* advice;
    int os_code = 0;
};

// All that a client can cause or cure. Messages are part of etcd's interface: its own clients compare them, too.
inline constexpr ServerError server_errors[] = {
    {"invalid auth token", Outcome::needs_token, Errc::io, "the server does not accept this user's token", EACCES},
    {"revision of auth store is old", Outcome::needs_token, Errc::io, "the rights of users are being changed", EACCES},
    {"user name is empty", Outcome::needs_token, Errc::io, "the servers want a user and a password: set .credentials",
     EACCES},
    {"invalid user ID or password", Outcome::refused, Errc::io,
     "the servers refuse this user or the password in .credentials", EACCES},
    {"permission denied", Outcome::refused, Errc::io,
     "this user has no right to do that: grant its role the keys with this .prefix (etcdctl role grant-permission)",
     EACCES},
    {"authentication is not enabled", Outcome::refused, Errc::not_found, "the servers know no users"},
    {"required revision has been compacted", Outcome::refused, Errc::gap,
     "etcd has compacted this older version: take a new snapshot, or let the servers keep versions for longer "
     "(--auto-compaction-retention)"},
    {"required revision is a future revision", Outcome::refused, Errc::gap,
     "etcd does not have this version, so it was probably restored from a backup: take a new snapshot"},
    {"request is too large", Outcome::refused, Errc::invalid_argument,
     "the servers take at most 1.5 MiB at once: split the value or the batch, or raise --max-request-bytes"},
    {"received message larger than max", Outcome::refused, Errc::invalid_argument,
     "the servers take at most 1.5 MiB at once: split the value or the batch, or raise --max-request-bytes"},
    {"too many operations in txn request", Outcome::refused, Errc::invalid_argument,
     "the servers take at most some 70,000 writes and reads at once: split the batch, or raise --max-txn-ops"},
    {"database space exceeded", Outcome::over_quota, Errc::full,
     "etcd has reached its quota: compact and defragment it, then call "
     "etcdctl alarm disarm, or raise --quota-backend-bytes"},
    {"requested lease not found", Outcome::refused, Errc::not_found, "the lease of this value has ended"},
    {"key not found", Outcome::refused, Errc::conflict, "another write has changed what this one depends on"},
    {"lease already exists", Outcome::refused, Errc::exists, "the lease exists already"},
    {"corrupt cluster", Outcome::refused, Errc::corruption, "the data of the members differs: restore the cluster"},
    {"too many requests", Outcome::not_begun, Errc::unavailable, "the servers have too much to do"},
    {"no leader", Outcome::not_begun, Errc::unavailable, "most servers of the cluster cannot be reached"},
    {"rpc not supported for learner", Outcome::not_begun, Errc::unavailable, "the server is still learning the data"},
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

// The error of a request whose outcome is known.
[[gnu::cold, gnu::noinline]] inline std::unexpected<Error> refusal(const char* operation, std::string_view message) {
    if (const ServerError* const known = find_error(message))
        return failure(known->code, operation, known->advice, known->os_code);
    return failure(Errc::io, operation, "the server refuses: " + std::string(message));
}

} // namespace kvilt::remote::etcd
