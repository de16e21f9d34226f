// Errors as values. Each prints as one sentence that says what was wrong and how to fix it.
#pragma once

#include <kvilt/detail/core/platform.hpp>

#include <cstdint>
#include <string>
#include <utility>

namespace kvilt {

enum class Errc : std::uint8_t {
    io = 1,           // the operating system refused; os_code says why
    full,             // no space (ENOSPC, EDQUOT), or a memory budget is spent
    corruption,       // stored bytes fail their checksum or contradict each other
    incompatible,     // the files belong to another composition, format version or schema
    invalid_option,   // an option is out of its range
    invalid_argument, // a key, value or batch is over its limit
    not_found,        // a file or directory that must exist does not
    exists,           // a file or directory that must not exist does
    locked,           // another store holds the directory, or other objects use the map or table
    read_only,        // the store was opened read-only, or became so after a failed log write
    closed,           // used after close()
    siblings,         // there are several concurrent values: call fetch()
    unavailable,      // not enough replicas can be reached
    unknown,          // a write whose outcome is not known (timed out)
    conflict,         // the write names a version that is not the current one, or transact() gave up
    clock_ahead,      // a stamp is further ahead of this node's clock than drift_max allows
    gap,              // the store no longer has the changes that a follower asks for: see <kvilt/changes.hpp>
};

constexpr const char* name_of(Errc code) noexcept {
    switch (code) {
    case Errc::io:
        return "input/output error";
    case Errc::full:
        return "no space";
    case Errc::corruption:
        return "corruption";
    case Errc::incompatible:
        return "incompatible";
    case Errc::invalid_option:
        return "invalid option";
    case Errc::invalid_argument:
        return "invalid argument";
    case Errc::not_found:
        return "not found";
    case Errc::exists:
        return "exists already";
    case Errc::locked:
        return "locked";
    case Errc::read_only:
        return "read-only";
    case Errc::closed:
        return "closed";
    case Errc::siblings:
        return "siblings";
    case Errc::unavailable:
        return "unavailable";
    case Errc::unknown:
        return "unknown outcome";
    case Errc::conflict:
        return "version conflict";
    case Errc::clock_ahead:
        return "clock ahead";
    case Errc::gap:
        return "gap in the history";
    }
    return "unnamed error";
}

// `operation` is a string literal that names the failed operation. `subject` names the file, key or option, says what
// was wrong and, where there is one, the cure. `os_code` is an errno, or 0.
struct Error {
    Errc code = Errc::io;
    int os_code = 0;
    const char* operation = "";
    std::string subject{};

    // For example "open: locked: /data/ledger/LOCK is held by process 4711".
    KVILT_DECL std::string message() const;

    // The message without operation and code, for a caller that reports the error as one of its own.
    KVILT_DECL std::string reason() const;

    friend bool operator==(const Error& error, Errc wanted) noexcept { return error.code == wanted; }
    template <class Stream>
    friend Stream& operator<<(Stream& stream, const Error& error) {
        stream << error.message();
        return stream;
    }
};

/// Ends the message of every error about a damaged file of a store.
inline constexpr const char* damage_cure =
    "; restore a backup, or copy what is still readable to a new directory with kvilt::salvage() or `kvilt salvage`";

inline std::string to_string(const Error& error) { return error.message(); }

} // namespace kvilt

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/core/error.ipp>
#endif
