// Classifies PostgreSQL's errors: whether a request can be retried, and which error the caller gets.
#pragma once

#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/detail/remote/postgres/connection.hpp>

#include <string>

namespace kvilt::inline KVILT_ABI::remote::postgres::detail {

// Whether the connection leads to a server that is gone, is shutting down or has become read-only, or on which the
// store has another format (42703) or lacks a procedure (42883) by now.
inline bool needs_new_connection(const Reply& reply) noexcept {
    return reply.lost || reply.state == "25006" || reply.state.starts_with("08") || reply.state.starts_with("57P") ||
           reply.state == "42703" || reply.state == "42883";
}

// Class 40 has serialization failures and deadlocks, 55P03 is lock_timeout, and 72000 is old_snapshot_threshold.
inline bool is_transient(const Reply& reply) noexcept {
    return needs_new_connection(reply) || reply.state.starts_with("40") || reply.state == "55P03" ||
           reply.state == "72000";
}

// Whether a procedure may have committed. A cancellation or a lack of memory can also strike just after its COMMIT.
inline bool is_in_doubt(const Reply& reply) noexcept {
    return reply.lost || reply.unreplicated || reply.state.starts_with("08") || reply.state.starts_with("57") ||
           reply.state.starts_with("58") || reply.state == "53200" || reply.state == "XX000";
}

struct ServerError {
    Bytes state; // the beginning of a SQLSTATE
    Errc code;
    const char* advice;
    int os_code = 0;
};

inline constexpr const char* pooler_advice =
    "a connection pooler poses as the server, but has switched sessions: connect directly, or use PgBouncer";

inline constexpr ServerError server_errors[] = {
    {"42501", Errc::io,
     "this user lacks a permission: GRANT it USAGE on the schema and SELECT on the store's table and its $commits "
     "table to read, INSERT, UPDATE and DELETE to write, or CREATE on the schema to create a store",
     os::access_denied},
    {"3F000", Errc::invalid_option, "create the schema of .table first"},
    {"42P01", Errc::io, "the store's table was dropped or renamed, or is being restored"},
    {"26000", Errc::incompatible, pooler_advice},
    {"42P05", Errc::incompatible, pooler_advice},
    {"53100", Errc::full, "the server's disk is full"},
    {"53200", Errc::full, "the server is out of memory, or max_locks_per_transaction is too low"},
    {"54", Errc::invalid_argument, "the request exceeds a limit of the server"},
    {"57014", Errc::unavailable,
     "the request was cancelled, or waited for a lock or ran for too long: raise .request_timeout"},
    {"XX001", Errc::corruption, "the server's data is damaged"},
    {"XX002", Errc::corruption, "an index on the server is damaged: REINDEX it"},
};

// Builds the error for a script that had no effect. It is Errc::unavailable if a retry may succeed.
[[KVILT_COLD, KVILT_NOINLINE]] inline std::unexpected<Error> rejection(const char* operation, const Reply& reply) {
    if (is_transient(reply)) return failure(Errc::unavailable, operation, reply.message);
    for (const ServerError& known : server_errors)
        if (reply.state.starts_with(known.state))
            return failure(known.code, operation, std::string(known.advice) + ": " + reply.message, known.os_code);
    return failure(Errc::io, operation, "the server rejected the request: " + reply.message);
}

} // namespace kvilt::inline KVILT_ABI::remote::postgres::detail
