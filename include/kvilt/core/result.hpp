// Result<T> holds a value or an Error. A missing key is reported as an empty std::optional, not as an error.
// docs/reference/errors.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/error.hpp>
#include <kvilt/detail/core/exceptions.hpp>

#include <concepts>
#include <cstdio>
#include <expected>
#include <new>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>

namespace kvilt::inline KVILT_ABI {

/// The exception type for all kvilt errors. `error()` returns the Error.
///
/// It is thrown by Result::value() on a failed result, and by operations that cannot return a Result, such as
/// constructors and scan iterators. Without exceptions, the message is printed and the program aborts instead.
class Exception : public std::bad_expected_access<Error> {
public:
    /// Copies `cause`.
    explicit Exception(const Error& cause) : bad_expected_access(cause), text_(cause.message()) {}

    /// Returns Error::message(). The pointer is valid as long as this object.
    const char* what() const noexcept override { return text_.c_str(); }

private:
    std::string text_;
};

template <class T, class E = Error>
class Result;
template <class Row>
struct Page;

namespace detail {

[[noreturn, KVILT_COLD, KVILT_NOINLINE]] inline void throw_error(const Error& error) {
#if defined(__cpp_exceptions)
    throw Exception(error);
#else
    std::fprintf(stderr, "kvilt: %s\n", error.message().c_str());
    std::abort();
#endif
}

// `E` is the std::variant with which transact() adds an Error to the application's own errors.
template <class E>
[[noreturn, KVILT_COLD]] void throw_error(const E& error) {
    if constexpr (requires { get_if<Error>(&error); })
        if (const Error* own = get_if<Error>(&error)) detail::throw_error(*own);
    std::expected<void, E>(std::unexpect, error).value();
    std::abort();
}

[[noreturn, KVILT_COLD, KVILT_NOINLINE]] inline void throw_error(Errc code, const char* operation, const char* why) {
    detail::throw_error(Error{code, 0, operation, why});
}

// Out of line, so that the destructor of a Result is small enough to be inlined.
template <class E>
[[KVILT_COLD, KVILT_NOINLINE]] void destroy_error(E& error) noexcept {
    error.~E();
}

// The part of a Result that does not depend on its types.
class ResultState {
protected:
    [[KVILT_ALWAYS_INLINE]] explicit ResultState(bool is_ok) noexcept : ok_(is_ok) {}

    void require_failure() const {
        if (ok_) throw_error(Errc::invalid_argument, "error()", "the call succeeded: test ok() first");
    }

    bool ok_;

    friend bool succeeded(const ResultState&) noexcept;
};

// Whether a Result, a std::expected or a similar type from another library holds a value.
inline bool succeeded(const ResultState& result) noexcept { return result.ok_; }
template <class Expected>
    requires(!std::is_base_of_v<ResultState, Expected>)
bool succeeded(const Expected& expected) {
    return expected.has_value();
}

struct NoValue {};

template <class T>
inline constexpr bool is_page = false;
template <class Row>
inline constexpr bool is_page<Page<Row>> = true;

template <class T>
inline constexpr bool may_be_missing = false;
template <class T>
inline constexpr bool may_be_missing<std::optional<T>> = true;

template <class T>
inline constexpr bool is_result_or_expected = false;
template <class T, class E>
inline constexpr bool is_result_or_expected<Result<T, E>> = true;
template <class T, class E>
inline constexpr bool is_result_or_expected<std::expected<T, E>> = true;

template <class T>
inline constexpr bool is_unexpected = false;
template <class E>
inline constexpr bool is_unexpected<std::unexpected<E>> = true;

// Whether a `From` is meant as the value of a Result<T>, rather than as another result or as an error.
template <class From, class T>
concept ValueFor = std::is_same_v<From, T> ||
                   !(is_result_or_expected<From> || is_unexpected<From> || std::is_same_v<From, std::in_place_t>);

// Whether `From` is a result of another type whose value and error convert to those of `To`.
template <class From, class To>
concept OtherResultFor = is_result_or_expected<From> && !std::is_same_v<From, To> &&
                         std::is_convertible_v<typename From::value_type, typename To::value_type> &&
                         std::is_convertible_v<typename From::error_type, typename To::error_type>;

} // namespace detail

/// The return type of operations that can fail: either a `T` or an Error.
///
///     const auto found = users.get(7);                // a Result<std::optional<User>>
///     if (!found.ok()) return found.error();          // the call failed
///     if (found.value()) ...                          // the row exists
///     const User ann = users.get(1).required();       // throws unless the call succeeded and the row exists
///
/// If `T` is a `bool`, a number or an optional, the result cannot be tested as a condition or with has_value(), because
/// `if (users.contains(7))` would be true for a missing row. Every access is checked. A temporary hands out rows and
/// containers by value, so `for (const auto& row : query.page().value().rows)` is safe.
///
/// A Result converts implicitly to and from `std::expected<T, E>`, and from `std::unexpected<E>`. It is as thread-safe
/// as a `T`. The class is not `[[nodiscard]]`: each function says whether its result may be ignored.
///
/// @tparam T The value type, or `void`.
/// @tparam E The error type. It differs from Error only for a transact() whose function has errors of its own.
template <class T, class E>
class Result : public detail::ResultState {
    using Stored = std::conditional_t<std::is_void_v<T>, detail::NoValue, T>;
    using Reference = std::conditional_t<std::is_void_v<T>, void, Stored&>;
    using ConstReference = std::conditional_t<std::is_void_v<T>, void, const Stored&>;
    static constexpr bool is_condition = detail::may_be_missing<T> || std::is_arithmetic_v<T>;

public:
    /// The type of the value.
    using value_type = T;
    /// The type of the error.
    using error_type = E;

    // ---- construction

    /// Creates a successful result with a value-initialized `T`.
    Result() : ResultState(true), value_() {}
    /// Creates a successful result from anything that a `T` can be constructed from.
    template <class From = Stored>
        requires detail::ValueFor<std::remove_cvref_t<From>, T> && std::is_constructible_v<T, From>
    explicit(!std::is_convertible_v<From, T>) Result(From&& from) // NOLINT: constrained
        : ResultState(true), value_(static_cast<T>(static_cast<From&&>(from))) {}
    /// Creates a successful result whose value is constructed from `arguments`.
    template <class... Arguments>
    explicit Result(std::in_place_t, Arguments&&... arguments)
        : ResultState(true), value_(static_cast<Arguments&&>(arguments)...) {}
    /// Creates a failed result by moving an error, such as the one that failure() returns.
    template <std::convertible_to<E> From>
    Result(std::unexpected<From>&& from) : ResultState(false), error_(std::move(from).error()) {} // NOLINT: implicit
    /// Creates a failed result by copying an error.
    template <std::convertible_to<E> From>
    Result(const std::unexpected<From>& from) : ResultState(false), error_(from.error()) {} // NOLINT: implicit
    /// Converts a `std::expected` or another Result whose value and error convert implicitly.
    template <class Other>
        requires detail::OtherResultFor<std::remove_cvref_t<Other>, Result>
    Result(Other&& other) : ResultState(detail::succeeded(other)) { // NOLINT: intentionally implicit
        if (!ok_)
            ::new (KVILT_ADDRESS_OF(error_)) E(static_cast<Other&&>(other).error());
        else if constexpr (!std::is_void_v<T>)
            ::new (KVILT_ADDRESS_OF(value_)) T(static_cast<T>(*static_cast<Other&&>(other)));
    }

    /// Copies the value or the error.
    Result(const Result& other)
        requires std::is_copy_constructible_v<Stored> && std::is_copy_constructible_v<E>
        : ResultState(other.ok_) {
        if (ok_)
            ::new (KVILT_ADDRESS_OF(value_)) Stored(other.value_);
        else
            ::new (KVILT_ADDRESS_OF(error_)) E(other.error_);
    }
    /// Moves the value or the error.
    Result(Result&& other) noexcept(std::is_nothrow_move_constructible_v<Stored> &&
                                    std::is_nothrow_move_constructible_v<E>)
        : ResultState(other.ok_) {
        if (ok_)
            ::new (KVILT_ADDRESS_OF(value_)) Stored(static_cast<Stored&&>(other.value_));
        else
            ::new (KVILT_ADDRESS_OF(error_)) E(static_cast<E&&>(other.error_));
    }
    /// Replaces the contents with a copy of `other`.
    Result& operator=(const Result& other)
        requires std::is_copy_constructible_v<Stored> && std::is_copy_constructible_v<E>
    {
        return *this = Result(other);
    }
    /// Replaces the contents by moving from `other`. If that throws, this result holds a default-constructed error.
    Result& operator=(Result&& other) noexcept(std::is_nothrow_move_constructible_v<Result>) {
        if (this == KVILT_ADDRESS_OF(other)) return *this;
        this->~Result();
        if constexpr (std::is_nothrow_move_constructible_v<Result>) {
            ::new (static_cast<void*>(this)) Result(static_cast<Result&&>(other));
        } else {
            KVILT_TRY_BLOCK { ::new (static_cast<void*>(this)) Result(static_cast<Result&&>(other)); }
            KVILT_CATCH(...) {
                ::new (static_cast<void*>(this)) Result(std::unexpected<E>(std::in_place));
                detail::rethrow();
            }
        }
        return *this;
    }
    /// Destroys the value or the error.
    ~Result() {
        if (ok_)
            value_.~Stored();
        else
            detail::destroy_error(error_);
    }

    /// Moves the value or the error into a `std::expected`.
    template <class To, class ToError>
        requires std::is_convertible_v<T, To> && std::is_convertible_v<E, ToError>
    operator std::expected<To, ToError>() && { // NOLINT: intentionally implicit
        if (!ok_) return std::expected<To, ToError>(std::unexpect, std::move(error_));
        if constexpr (std::is_void_v<T>)
            return {};
        else
            return std::expected<To, ToError>(std::in_place, std::move(value_));
    }
    /// Copies the value or the error into a `std::expected`.
    template <class To, class ToError>
        requires std::is_convertible_v<T, To> && std::is_convertible_v<E, ToError>
    operator std::expected<To, ToError>() const& { // NOLINT: intentionally implicit
        return Result(*this);
    }

    // ---- success

    /// Returns whether the operation succeeded. A lookup that finds nothing has succeeded.
    [[nodiscard]] bool ok() const noexcept { return ok_; }
    /// Returns ok(). This is a compile-time error if `T` is a `bool`, a number or an optional.
    explicit operator bool() const noexcept {
        static_assert(!is_condition, "kvilt: testing this result is ambiguous. Write .value() for the answer (it "
                                     "throws on an error), or .ok() to check that the call succeeded.");
        return ok_;
    }
    /// Returns ok(), as for a `std::expected`. This is a compile-time error if `T` is a `bool`, a number or an
    /// optional.
    [[nodiscard]] bool has_value() const noexcept { return static_cast<bool>(*this); }

    // ---- access

    /// Returns the value.
    ///
    /// @throws Exception If the operation failed. An error of the application's own type is thrown as a
    ///     `std::bad_expected_access<E>`.
    Reference value() & {
        if (!ok_) detail::throw_error(error_);
        return static_cast<Reference>(value_);
    }
    /// Returns the value of a const result, or throws if the operation failed.
    ConstReference value() const& {
        if (!ok_) detail::throw_error(error_);
        return static_cast<ConstReference>(value_);
    }
    /// Moves the value out of a temporary, or throws if the operation failed.
    T value() && {
        if (!ok_) detail::throw_error(error_);
        return static_cast<T>(static_cast<Stored&&>(value_));
    }

    /// Returns value().
    Reference operator*() & {
        if (!ok_) detail::throw_error(error_);
        return static_cast<Reference>(value_);
    }
    /// Returns value() of a const result.
    ConstReference operator*() const& { return value(); }
    /// Returns value() of a temporary.
    T operator*() && { return static_cast<Result&&>(*this).value(); }
    /// Returns the address of value().
    Stored* operator->() & { return KVILT_ADDRESS_OF(**this); }
    /// Returns the address of value() of a const result.
    const Stored* operator->() const& { return KVILT_ADDRESS_OF(value()); }
    /// Returns the address of the value in a temporary. For a Page, this is a compile-time error.
    Stored* operator->() && {
        static_assert(!detail::is_page<T>,
                      "kvilt: a loop over page()->rows would outlive the page. Write page().value().rows.");
        return KVILT_ADDRESS_OF(**this);
    }

    /// Moves out a row or value that must exist: `users.get(7).required().name`. `T` must be an optional.
    ///
    /// @throws Exception With Errc::not_found if the optional is empty, or as value() does if the operation failed.
    auto required() && {
        static_assert(detail::may_be_missing<T>,
                      "kvilt: required() unwraps the result of a lookup, such as get() or first(). Call value().");
        if (!**this) detail::throw_error(Errc::not_found, "required()", "the lookup found nothing");
        return std::move(*value_);
    }
    /// Returns a copy of a row or value that must exist, or throws like the overload for a temporary.
    auto required() const& { return Result(*this).required(); }

    /// Moves the value out of a temporary, or returns `fallback` if the operation failed.
    ///
    /// If `T` is an optional, `fallback` must be an optional too. This rule exists because `value_or(0)` looks like a
    /// default for a missing key, but would actually turn errors into 0. To supply a default for a missing key, write
    /// `.value().value_or(0)`.
    template <class Fallback = Stored>
    auto value_or(Fallback&& fallback) && {
        check_fallback<std::remove_cvref_t<Fallback>>();
        return ok_ ? static_cast<T&&>(value_) : static_cast<T>(static_cast<Fallback&&>(fallback));
    }
    /// Returns a copy of the value, or `fallback` if the operation failed.
    template <class Fallback = Stored>
    auto value_or(Fallback&& fallback) const& {
        check_fallback<std::remove_cvref_t<Fallback>>();
        return ok_ ? value_ : static_cast<T>(static_cast<Fallback&&>(fallback));
    }

    /// Returns the error.
    ///
    /// @throws Exception With Errc::invalid_argument if the operation succeeded.
    E& error() & { return require_failure(), error_; }
    /// Returns the error of a const result, or throws if the operation succeeded.
    const E& error() const& { return require_failure(), error_; }
    /// Returns the error of a temporary, or throws if the operation succeeded.
    E&& error() && KVILT_LIFETIME_BOUND { return require_failure(), static_cast<E&&>(error_); }

    /// Compares value() with `other`, so that a failure throws instead of passing for a different value.
    ///
    /// Comparing with a `bool` is a compile-time error, like testing the result as a condition.
    template <class Other>
        requires(!detail::is_result_or_expected<Other>)
    bool operator==(const Other& other) const {
        if constexpr (is_condition && std::is_same_v<Other, bool>)
            return static_cast<bool>(*this);
        else if constexpr (std::is_integral_v<T> && std::is_integral_v<Other>)
            return std::cmp_equal(+value(), +other);
        else
            return value() == other;
    }
    /// Compares two values, or throws if either operation failed.
    bool operator==(const Result& other) const { return value() == other.value(); }
    /// Compares value() with a `T`.
    bool operator==(const Stored& other) const { return operator== <Stored>(other); } // preferred to std::optional's

private:
    // The return types of this function and its callers are deduced, so that the assertion is the first error.
    template <class Given>
    static auto check_fallback() noexcept {
        static_assert(!detail::may_be_missing<T> || std::is_same_v<Given, T> || std::is_same_v<Given, std::nullopt_t>,
                      "kvilt: value_or() on this result replaces an error, not a missing value. Write "
                      ".value().value_or(x) for a default, or .value_or(std::nullopt) to treat errors as missing.");
    }

    union {
        Stored value_;
        E error_;
    };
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

// Whether the call succeeded with this value. Unlike ==, it does not throw.
template <class T, class Value>
bool yields(const Result<T>& result, const Value& value) {
    return result.ok() && *result == value;
}

// Replaces `result` with `error`. Unlike an assignment, this does not require the result's value to be movable.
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
        if (auto kvilt_result = (__VA_ARGS__); !::kvilt::detail::succeeded(kvilt_result))                              \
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
    if (!::kvilt::detail::succeeded(result)) return ::kvilt::detail::take_error(result.error());                       \
    auto name = std::move(*result)
/// @endcond

#include <kvilt/detail/core/restore_macros.def>
