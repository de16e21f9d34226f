// Classifies the error replies of Redis servers.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/detail/remote/redis/reply.hpp>

#include <algorithm>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::remote::redis::detail {

// How to react to a reply. Every value except `none` implies that the server did not execute the command.
enum class RetryAction : std::uint8_t {
    none,    // a result, or an error that retrying will not fix
    follow,  // MOVED: the slot belongs to another server
    ask,     // ASK: the slot is migrating, and this key has already moved
    wait,    // the server will be able to answer soon
    refresh, // another server may be the primary now
};

inline RetryAction retry_action_of(const Reply& reply) noexcept {
    if (!reply.is_error()) [[likely]]
        return RetryAction::none;
    if (reply.is_error("MOVED")) return RetryAction::follow;
    if (reply.is_error("ASK")) return RetryAction::ask;
    for (const Bytes word : {"TRYAGAIN", "LOADING", "BUSY", "NOREPLICAS"})
        if (reply.is_error(word)) return RetryAction::wait;
    for (const Bytes word : {"CLUSTERDOWN", "READONLY", "MASTERDOWN"})
        if (reply.is_error(word)) return RetryAction::refresh;
    return reply.text.starts_with("ERR max number of clients") ? RetryAction::wait : RetryAction::none;
}

// Returns an error's text without the command arguments that servers sometimes echo.
inline std::string shown_text(const Reply& reply) {
    return reply.text.substr(0, std::min(reply.text.find(", with args"), reply.text.find(" script: ")));
}

inline Errc errc_of(const Reply& reply) noexcept {
    // Search the whole message, so that errors raised inside a script are recognized too.
    const auto says = [&](Bytes text) { return reply.text.find(text) != std::string::npos; };
    if (reply.is_error("PARTIAL")) return Errc::outcome_unknown; // see batch_script()
    if (says("OOM ")) return Errc::full;
    if (says("WRONGTYPE ")) return Errc::incompatible;
    if (says("invalid bulk length") || says("exceeds maximum allowed size")) return Errc::invalid_argument;
    return retry_action_of(reply) != RetryAction::none || says("MISCONF ") ? Errc::unavailable : Errc::io;
}

inline std::unexpected<Error> server_failure(const char* operation, const Reply& reply) {
    for (const Bytes word : {"NOAUTH", "NOPERM", "WRONGPASS", "DENIED"})
        if (reply.is_error(word)) return failure(Errc::io, operation, shown_text(reply), os::access_denied);
    return failure(errc_of(reply), operation, shown_text(reply));
}

} // namespace kvilt::inline KVILT_ABI::remote::redis::detail
