// Result<T> holds a value or an Error. A missing key is reported as an empty std::optional, not as an error.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/error.hpp>

#include <concepts>
#include <expected>
#include <new>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>

/// @cond
// Specialized so that what() returns the error's message. Users know this type as kvilt::Exception.
template <>
class std::bad_expected_access<kvilt::Error> : public std::bad_expected_access<void> {
public:
    // Takes a reference, so that value() does not inline a copy or move of the error.
    [[KVILT_COLD, KVILT_NOINLINE]] explicit bad_expected_access(const kvilt::Error& error)
        : error_(error), text_(error_.message()) {}

    const char* what() const noexcept override { return text_.c_str(); }
    kvilt::Error& error() & noexcept { return error_; }
    const kvilt::Error& error() const& noexcept { return error_; }
    kvilt::Error&& error() && noexcept { return std::move(error_); }
    const kvilt::Error&& error() const&& noexcept { return std::move(error_); }

private:
    kvilt::Error error_;
    std::string text_;
};
/// @endcond

namespace kvilt::inline KVILT_ABI {

/// The exception type for all kvilt errors. `what()` returns the message, and `error()` returns the Error.
///
/// It is thrown by `value()` on a failed Result, and by operations that cannot return a Result, such as constructors
/// and scan iterators.
using Exception = std::bad_expected_access<Error>;

/// The return type of operations that can fail: either a `T` or an Error. Call `value()` to throw on failure.
template <class T>
using Result = std::expected<T, Error>;

namespace detail {

template <class T>
inline constexpr bool is_optional_answer = false;
template <class T>
inline constexpr bool is_optional_answer<std::optional<T>> = true;

} // namespace detail

/// The Result of a lookup, a count, a listing or a conditional write. It prevents two mistakes that a Result allows.
///
/// If `T` is a `bool`, a number or an optional, an Answer cannot be tested as a condition. With a plain Result,
/// `if (map.contains(key))` would test whether the call succeeded, and so would be true for a missing key. An Answer
/// makes you say which of the two you mean:
///
///     if (map.contains(key).value()) ...              // the key exists; throws kvilt::Exception on an error
///     const auto found = map.get(key);
///     if (!found.has_value()) return found.error();   // the call failed
///
/// Unless `T` is an optional, value() and `operator*` of a temporary return the value itself rather than a reference.
/// This makes `for (const auto& row : query.page().value().rows)` safe even on compilers that destroy the temporaries
/// of a range-based for loop before the first iteration (g++ before 15). `operator->` cannot offer this protection; see
/// docs/reference/errors.md.
///
/// It converts implicitly to and from `Result<T>`.
template <class T, class E = Error>
class Answer : public std::expected<T, E> {
    using Base = std::expected<T, E>;
    static constexpr bool is_optional = detail::is_optional_answer<T>;
    static constexpr bool is_condition = is_optional || std::is_arithmetic_v<T>;
    using Taken = std::conditional_t<is_optional, T&&, T>; // moving an optional would slow down every get()

public:
    /// Converts from a plain Result by moving it.
    Answer(Base&& result) : Base(std::move(result)) {} // NOLINT: intentionally implicit
    /// Converts from a plain Result by copying it.
    Answer(const Base& result) : Base(result) {} // NOLINT
    /// Creates a successful result by moving `value`.
    Answer(T&& value) : Base(std::in_place, std::move(value)) {} // NOLINT
    /// Creates a successful result by copying `value`.
    Answer(const T& value) : Base(std::in_place, value) {} // NOLINT
    /// Creates a failed result.
    Answer(std::unexpected<Error>&& error) : Base(std::move(error)) {} // NOLINT
    /// Creates a failed result by copying `error`.
    Answer(const std::unexpected<Error>& error) : Base(error) {} // NOLINT
    /// Creates a successful result with a value-initialized `T`.
    Answer() = default;

    /// Returns a reference to the value, or throws Exception if the operation failed.
    T& value() & { return Base::value(); }
    /// Returns a const reference to the value, or throws Exception if the operation failed.
    const T& value() const& { return Base::value(); }
    /// Moves the value out of a temporary, or throws Exception if the operation failed.
    Taken value() && { return static_cast<Base&&>(*this).value(); }

    /// Returns a reference to the value. The operation must have succeeded.
    T& operator*() & noexcept { return Base::operator*(); }
    /// Returns a const reference to the value. The operation must have succeeded.
    const T& operator*() const& noexcept { return Base::operator*(); }
    /// Moves the value out of a temporary. The operation must have succeeded.
    Taken operator*() && { return std::move(Base::operator*()); }

    /// Returns whether the operation succeeded. This is a compile-time error if `T` is a `bool`, a number or an
    /// optional: use `value()` or `has_value()` instead.
    explicit operator bool() const noexcept {
        static_assert(!is_condition,
                      "kvilt: testing this result as a bool is ambiguous. Write .value() for the answer (it throws on "
                      "an error), or .has_value() to check that the call succeeded.");
        return this->has_value();
    }

    // The base class's comparisons are ambiguous with their reversed forms when an operand has a derived type.

    /// Compares the value with `other`, which is a value or another result. A failed Answer equals nothing.
    ///
    /// Comparing with a `bool` is a compile-time error, because a failed call could be mistaken for a valid result.
    template <class U>
    bool operator==(const U& other) const {
        if constexpr (is_condition && std::same_as<U, bool>) {
            return static_cast<bool>(*this);
        } else if constexpr (requires { typename U::unexpected_type; }) {
            return this->has_value() && other.has_value() && **this == *other;
        } else if constexpr (std::is_integral_v<T> && std::is_integral_v<U>) {
            return this->has_value() && std::cmp_equal(+**this, +other);
        } else {
            return this->has_value() && **this == other;
        }
    }
    /// Returns whether both operations succeeded with equal values.
    bool operator==(const Base& other) const { return operator== <Base>(other); }
    /// Returns whether the operation succeeded with a value equal to `other`.
    bool operator==(const T& other) const { return operator== <T>(other); }

    /// Returns the value, or `fallback` if the operation failed.
    ///
    /// If `T` is an optional, `fallback` must be an optional too. This rule exists because `value_or(0)` looks like a
    /// default for a missing key, but would actually turn errors into 0. To supply a default for a missing key, write
    /// `.value().value_or(0)`.
    template <class U = T>
    auto value_or(U&& fallback) const& {
        return Answer(*this).value_or(std::forward<U>(fallback));
    }
    /// Moves the value out of a temporary, or returns `fallback` if the operation failed.
    template <class U = T>
    auto value_or(U&& fallback) && { // deduced, so that the assertion precedes any error about the result's type
        using Given = std::remove_cvref_t<U>;
        static_assert(!is_optional || std::same_as<Given, T> || std::same_as<Given, std::nullopt_t>,
                      "kvilt: value_or() on this result replaces an error, not a missing value. Write "
                      ".value().value_or(x) for a default, or .value_or(std::nullopt) to treat errors as missing.");
        return static_cast<Base&&>(*this).value_or(std::forward<U>(fallback));
    }
};

/// Creates an error that converts to any Result: `return failure(Errc::io, "read", path, errno);`. See Error.
[[KVILT_COLD, KVILT_NOINLINE]] inline std::unexpected<Error> failure(Errc code, const char* operation,
                                                                     std::string subject = {}, int os_code = 0) {
    return std::unexpected<Error>(Error{code, os_code, operation, std::move(subject)});
}

namespace detail {

// Moves an error out of a Result. Marked cold, like failure(), to keep string operations out of line.
[[KVILT_COLD, KVILT_NOINLINE]] inline std::unexpected<Error> take_error(Error& error) noexcept {
    return std::unexpected<Error>(std::move(error));
}

// Replaces `result` with `error`. Unlike an assignment, this does not require the result's value to be assignable.
template <class R>
[[KVILT_COLD, KVILT_NOINLINE]] void set_error(R& result, Error& error) noexcept {
    result.~R();
    ::new (static_cast<void*>(KVILT_ADDRESS_OF(result))) R(take_error(error));
}

} // namespace detail

} // namespace kvilt::inline KVILT_ABI

/// Evaluates an expression that yields a Result and, if it failed, returns its error from the enclosing function.
#define KVILT_TRY(...)                                                                                                 \
    do {                                                                                                               \
        if (auto kvilt_result = (__VA_ARGS__); !kvilt_result.has_value())                                              \
            return ::kvilt::detail::take_error(kvilt_result.error());                                                  \
    } while (false)

/// @cond
#define KVILT_JOIN_(a, b) a##b
#define KVILT_JOIN(a, b) KVILT_JOIN_(a, b)
/// @endcond

/// Like KVILT_TRY, but on success declares a variable called `name` and moves the value into it.
#define KVILT_TRY_ASSIGN(name, ...) KVILT_TRY_ASSIGN_(KVILT_JOIN(kvilt_result_, __LINE__), name, __VA_ARGS__)
/// @cond
#define KVILT_TRY_ASSIGN_(result, name, ...)                                                                           \
    auto result = (__VA_ARGS__);                                                                                       \
    if (!result.has_value()) return ::kvilt::detail::take_error(result.error());                                       \
    auto name = std::move(*result)
/// @endcond

#include <kvilt/detail/core/restore_macros.def>
