// What the errors mean that Redis servers answer with.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/remote/redis/reply.hpp>

#include <algorithm>
#include <cerrno>
#include <string>
#include <utility>

namespace kvilt::remote::redis {

// What to do about an answer. Of a command with one of these errors, a server has done nothing.
enum class Cure : std::uint8_t {
    none,    // it is a result, or repeating does not help
    follow,  // MOVED: the slot belongs to another server
    ask,     // ASK: this key is already on another server, to which the slot is moving
    wait,    // the server will be able to answer soon
    refresh, // another server may be the primary now
};

inline Cure cure_of(const Reply& reply) noexcept {
    if (!reply.is_error()) [[likely]]
        return Cure::none;
    if (reply.is_error("MOVED")) return Cure::follow;
    if (reply.is_error("ASK")) return Cure::ask;
    for (const Bytes word : {"TRYAGAIN", "LOADING", "BUSY", "NOREPLICAS"})
        if (reply.is_error(word)) return Cure::wait;
    for (const Bytes word : {"CLUSTERDOWN", "READONLY", "MASTERDOWN"})
        if (reply.is_error(word)) return Cure::refresh;
    return reply.text.starts_with("ERR max number of clients") ? Cure::wait : Cure::none;
}

// Servers repeat the arguments of commands that they do not know.
inline std::string shown_text(const Reply& reply) {
    return reply.text.substr(0, std::min(reply.text.find(", with args"), reply.text.find(" script: ")));
}

inline Errc errc_of(const Reply& reply) noexcept {
    const auto says = [&](Bytes text) { return reply.text.find(text) != std::string::npos; }; // also from a script
    if (reply.is_error("PARTIAL")) return Errc::unknown;                                      // see batch_script()
    if (says("OOM ")) return Errc::full;
    if (says("WRONGTYPE ")) return Errc::incompatible;
    if (says("invalid bulk length") || says("exceeds maximum allowed size")) return Errc::invalid_argument;
    return cure_of(reply) != Cure::none || says("MISCONF ") ? Errc::unavailable : Errc::io;
}

inline std::unexpected<Error> server_failure(const char* operation, const Reply& reply) {
    for (const Bytes word : {"NOAUTH", "NOPERM", "WRONGPASS", "DENIED"})
        if (reply.is_error(word)) return failure(Errc::io, operation, shown_text(reply), EACCES);
    return failure(errc_of(reply), operation, shown_text(reply));
}

} // namespace kvilt::remote::redis
