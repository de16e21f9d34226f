// Result<T>: a value or an Error. An absent key is an empty std::optional, not an error.
#pragma once

#include <kvilt/core/error.hpp>

#include <concepts>
#include <expected>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>

// The exception that value() throws for a Result that holds an Error: what() returns the error's message.
template <>
class std::bad_expected_access<kvilt::Error> : public std::bad_expected_access<void> {
public:
    // Takes a reference, so that value() does not inline a copy or move of the error.
    [[gnu::cold, gnu::noinline]] explicit bad_expected_access(const kvilt::Error& error)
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

namespace kvilt {

// The only exception that kvilt throws for an Error: by value(), and where no Result can be returned, as in
// constructors and the range form of scan.
using Exception = std::bad_expected_access<Error>;

template <class T>
using Result = std::expected<T, Error>;

/// The Result of a call that returns a container, or a struct with one. It converts to and from Result<T>.
///
/// On a temporary, value() and operator* return the value itself instead of a reference into the temporary. So
/// `for (const auto& row : query.page().value().rows)` is safe with compilers that destroy the temporaries of a
/// range-for statement before its first step (g++ before 15). operator-> cannot do that: see docs/reference/errors.md.
template <class T, class E = Error>
class OwningResult : public std::expected<T, E> {
    using Base = std::expected<T, E>;

public:
    OwningResult(Base result) : Base(std::move(result)) {}                 // NOLINT: as implicit as a Result
    OwningResult(T value) : Base(std::move(value)) {}                      // NOLINT
    OwningResult(std::unexpected<Error> error) : Base(std::move(error)) {} // NOLINT
    OwningResult() = default;

    T& value() & { return Base::value(); }
    const T& value() const& { return Base::value(); }
    T value() && { return std::move(Base::value()); }

    T& operator*() & noexcept { return Base::operator*(); }
    const T& operator*() const& noexcept { return Base::operator*(); }
    T operator*() && { return std::move(Base::operator*()); }
};

/// The Result of a call that answers a question: a lookup, a count, or a conditional write.
///
/// It converts to and from Result<T>, but not to bool: `if (map.contains(key))` would test whether the call has
/// succeeded, and so be true for an absent key. Write what you mean:
///
///     if (map.contains(key).value()) ...              // the key is present; throws kvilt::Exception on an error
///     const auto found = map.get(key);
///     if (!found.has_value()) return found.error();   // the call has failed
template <class T, class E = Error>
class Answer : public std::expected<T, E> {
    using Base = std::expected<T, E>;

public:
    Answer(Base&& result) : Base(std::move(result)) {}                 // NOLINT: as implicit as a Result
    Answer(const Base& result) : Base(result) {}                       // NOLINT
    Answer(T&& value) : Base(std::in_place, std::move(value)) {}       // NOLINT
    Answer(const T& value) : Base(std::in_place, value) {}             // NOLINT
    Answer(std::unexpected<Error>&& error) : Base(std::move(error)) {} // NOLINT
    Answer() = default;

    /// Does not compile.
    explicit operator bool() const noexcept {
        static_assert(std::is_void_v<T>,
                      "kvilt: as a condition, this result could mean either yes or that the call has succeeded: write "
                      ".value() for the answer, which throws on an error, or .has_value() for success.");
        return false;
    }

    /// Does not compile, because an error would pass for an answer, and a stored 1 for true.
    template <std::same_as<bool> Bool>
    bool operator==(const Bool&) const noexcept {
        return static_cast<bool>(*this);
    }

    /// Returns the answer, or `fallback` after an error. If T is an optional, `fallback` must be one too: `value_or(0)`
    /// would look like a default for an absent key, but leave the optional empty and turn an error into 0.
    template <class U = T>
    T value_or(U&& fallback) const& {
        return Answer(*this).value_or(std::forward<U>(fallback));
    }
    template <class U = T>
    T value_or(U&& fallback) && {
        using Given = std::remove_cvref_t<U>;
        static_assert(std::is_arithmetic_v<T> || std::same_as<Given, T> || std::same_as<Given, std::nullopt_t>,
                      "kvilt: value_or() of this result replaces an error, not an absent value: write "
                      ".value().value_or(x) for a default, or .value_or(std::nullopt) to take an error for absence.");
        return static_cast<Base&&>(*this).value_or(std::forward<U>(fallback));
    }
};

[[gnu::cold, gnu::noinline]] inline std::unexpected<Error> failure(Errc code, const char* operation,
                                                                   std::string subject = {}, int os_code = 0) {
    return std::unexpected<Error>(Error{code, os_code, operation, std::move(subject)});
}

namespace detail {

// Moves an error out of a Result. Like failure() it is cold, so that compilers do not inline the string operations of
// each error path.
[[gnu::cold, gnu::noinline]] inline std::unexpected<Error> take_error(Error& error) noexcept {
    return std::unexpected<Error>(std::move(error));
}

} // namespace detail

} // namespace kvilt

// For kvilt's own code. KVILT_TRY returns the error of a Result to the caller, or goes on; KVILT_TRY_ASSIGN also binds
// the value to `name`.
#define KVILT_TRY(...)                                                                                                 \
    do {                                                                                                               \
        if (auto kvilt_result = (__VA_ARGS__); !kvilt_result.has_value())                                              \
            return ::kvilt::detail::take_error(kvilt_result.error());                                                  \
    } while (false)

#define KVILT_JOIN_(a, b) a##b
#define KVILT_JOIN(a, b) KVILT_JOIN_(a, b)
#define KVILT_TRY_ASSIGN(name, ...) KVILT_TRY_ASSIGN_(KVILT_JOIN(kvilt_result_, __LINE__), name, __VA_ARGS__)
#define KVILT_TRY_ASSIGN_(result, name, ...)                                                                           \
    auto result = (__VA_ARGS__);                                                                                       \
    if (!result.has_value()) return ::kvilt::detail::take_error(result.error());                                       \
    auto name = std::move(*result)
