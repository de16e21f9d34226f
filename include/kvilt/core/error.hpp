// The error type and its codes.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/core/platform.hpp>

#include <concepts>
#include <cstdint>
#include <expected>
#include <iosfwd>
#include <string>
#include <system_error>
#include <type_traits>
#include <utility>

namespace kvilt::inline KVILT_ABI {

/// The kinds of error that kvilt reports. docs/reference/errors.md explains how to recover from each one.
enum class Errc : std::uint8_t {
    /// A system call failed, or a server rejected the request. Error::os_code holds the `errno`, if there is one.
    io = 1,
    /// The disk is full (`ENOSPC` or `EDQUOT`), or a memory budget is exhausted.
    full,
    /// Stored data failed a checksum or is internally inconsistent.
    corruption,
    /// The data was written with a different composition, format version, type or schema.
    incompatible,
    /// An option is out of range, or the store's policies cannot support it.
    invalid_option,
    /// An argument is invalid (for example, an oversized key), or the call is not allowed in this context.
    invalid_argument,
    /// A required file, directory, map or table does not exist. A missing key is not an error.
    not_found,
    /// The target directory or name is already in use, or a write would violate a unique index.
    exists,
    /// Another store has the directory open, or a map or table is in use and cannot be changed now.
    locked,
    /// The store was opened read-only, or has stopped accepting writes after a failure. See Maintenance::resume().
    read_only,
    /// The store has been closed, destroyed or moved from, or was opened before the process forked.
    closed,
    /// The key has several concurrent values. Call `fetch()` to read all of them.
    siblings,
    /// Too few replicas, or no server, could be reached. A write that fails this way had no effect.
    unavailable,
    /// A write timed out or lost its connection. It may have been applied, or may still be applied later, even after
    /// a read has missed it. docs/reference/errors.md shows how to retry safely.
    outcome_unknown,
    /// A write was based on an outdated version or schema, or transact() ran out of attempts.
    conflict,
    /// A write's timestamp is more than `drift_max` ahead of a node's clock.
    clock_ahead,
    /// The requested history is no longer available, for example to a change feed subscriber that fell behind.
    history_unavailable,
};

/// Returns a short description of `code`, such as "no space", as it appears in Error::message().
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
    case Errc::outcome_unknown:
        return "unknown outcome";
    case Errc::conflict:
        return "version conflict";
    case Errc::clock_ahead:
        return "clock ahead";
    case Errc::history_unavailable:
        return "history unavailable";
    }
    return "unnamed error";
}

/// Converts `code` to a `std::error_code`, for interfaces that report errors that way. An Errc also converts
/// implicitly.
///
/// The category is named "kvilt", and the message is name_of(`code`). The executable and its shared libraries use the
/// same category object, so their codes compare equal. Thread-safe, and usable before and after `main()`.
KVILT_DECL std::error_code make_error_code(Errc code) noexcept;

/// Writes name_of() the code to `stream`.
template <class Traits>
std::basic_ostream<char, Traits>& operator<<(std::basic_ostream<char, Traits>& stream, Errc code) {
    return stream << name_of(code);
}

/// Describes a failed operation. Compare it directly with a code: `result.error() == Errc::full`.
struct Error {
    /// The kind of error.
    Errc code = Errc::io;
    /// The `errno` of the failed system call, or 0 if there was none. On Windows, it is the nearest `errno` value, and
    /// `subject` has the original code.
    int os_code = 0;
    /// The name of the operation that failed. Must point to a string with static storage duration.
    const char* operation = "";
    /// The file, key or option involved, what was wrong with it and, where possible, how to fix it.
    std::string subject{};
    /// If a write would violate a unique index or a primary key, the table and the fields, such as "users(email)" or
    /// "tracks(album, number)". Otherwise empty. Table::violates() compares it for you.
    std::string constraint{};

    /// Returns the complete message, for example "open: locked: /data/ledger/LOCK is held by process 4711".
    KVILT_DECL std::string message() const;

    /// Returns the message without the operation and the code, for embedding in another error.
    KVILT_DECL std::string reason() const;

    /// Converts to a failed Result, so that a function can pass an error on: `return found.error();`
    ///
    /// A result whose value can itself hold an Error needs `std::unexpected(error)` to fail.
    template <class R>
        requires std::same_as<typename R::error_type, Error> &&
                 (!std::is_constructible_v<typename R::value_type, Error>)
    operator R() const { // NOLINT: intentionally implicit
        return R(std::unexpected<Error>(*this));
    }

    /// Returns true if `error` has the code `wanted`.
    friend bool operator==(const Error& error, Errc wanted) noexcept { return error.code == wanted; }
    /// Writes message() to `stream`.
    template <class Stream>
    friend Stream& operator<<(Stream& stream, const Error& error) {
        stream << error.message();
        return stream;
    }
};

namespace detail {

/// The recovery advice that is appended to error messages about damaged store files.
inline constexpr const char* damage_cure =
    "; restore a backup, or copy what is still readable to a new directory with kvilt::salvage() or `kvilt salvage`";
/// The advice for damaged files that salvage() cannot read.
inline constexpr const char* backup_cure = "; restore a backup";
/// The advice for a store that a failed write has made read-only.
inline constexpr const char* read_only_cure = "; fix the cause, then call resume() or reopen the store";
/// The advice for a store whose files were deleted while it was open.
inline constexpr const char* removal_cure = ": copy any data you need before closing the store";

} // namespace detail

/// Returns `error.message()`.
inline std::string to_string(const Error& error) { return error.message(); }

} // namespace kvilt::inline KVILT_ABI

/// @cond
template <>
struct std::is_error_code_enum<kvilt::Errc> : std::true_type {};
/// @endcond

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/core/error.ipp>
#endif

#include <kvilt/detail/core/restore_macros.def>
