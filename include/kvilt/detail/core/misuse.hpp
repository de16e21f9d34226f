// Answers a call with the wrong arguments in one sentence, where the compiler would list every overload.
//
// KVILT_MISUSE adds a fallback to the overloads of a member function. The fallback never takes a valid call:
//
//   1. Each of its arguments needs a user-defined conversion, so none is a better match than for a real overload.
//   2. It is `const volatile`, so the object is a worse match, which breaks a tie.
//
// A static function has no object. Its real overloads must match one argument better, or must not be templates.
//
// Like every other diagnostic of a call, the fallback is a hard error in a requires-expression. Constructors,
// conversions and begin() are what the standard library probes for, so their misuses are deleted instead. The advice is
// then a comment on the same line, which compilers print with the error.
#pragma once

#include <kvilt/core/result.hpp>

namespace kvilt::inline KVILT_ABI::detail {

// Accepts any argument, including a braced list.
struct AnyArgument {
    template <class... Ts>
    AnyArgument(const Ts&...) noexcept {} // NOLINT: intentionally implicit
};

// Accepts write options of any type, and the name that many guess for the first. Only an aggregate takes designators.
struct AnyWriteOptions {
    AnyArgument ttl{}, expires_in{}, expires_at{}, context{}, level{}, sync{};
};

template <class...>
inline constexpr bool is_valid_call = false;

} // namespace kvilt::inline KVILT_ABI::detail

// Defines an overload that fails to compile with `message` if it is chosen. `head` must return `auto`, which makes the
// message the first error. The result keeps the caller's .value() from causing a second one.
#define KVILT_REFUSE(head, message)                                                                                    \
    template <class... Unused>                                                                                         \
    head {                                                                                                             \
        static_assert(detail::is_valid_call<Unused...>, "kvilt: " message);                                            \
        return Result<void>();                                                                                         \
    }

#define KVILT_ANY_ARGUMENTS                                                                                            \
    detail::AnyArgument = {}, detail::AnyArgument = {}, detail::AnyArgument = {}, detail::AnyArgument = {}

#define KVILT_MISUSE(name, message) KVILT_REFUSE(auto name(KVILT_ANY_ARGUMENTS) const volatile, message)

// The fallback of a put() with braced options, which follow the given parameters. It is not const, so that it wins a
// tie with KVILT_MISUSE.
#define KVILT_MISUSED_OPTIONS(...)                                                                                     \
    KVILT_REFUSE(auto put(__VA_ARGS__, const detail::AnyWriteOptions&) volatile,                                       \
                 "put() cannot take this value with these options. A TTL is set with .expires_in, which takes a "      \
                 "std::chrono duration such as 10s, or .expires_at, which takes a time of the system clock.")
