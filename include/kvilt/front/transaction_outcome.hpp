// Decides from the return value of a transaction's function whether to commit or to abort.
#pragma once

#include <kvilt/core/result.hpp>

#include <concepts>
#include <exception>
#include <expected>
#include <system_error>
#include <type_traits>

namespace kvilt::detail {

// std::expected, and the types of other libraries that have its interface.
template <class T>
concept ExpectedLike = requires(const T& outcome) {
    typename T::value_type;
    { outcome.has_value() } -> std::same_as<bool>;
    outcome.error();
};

// Whether there is an error at any level of nested expected values.
template <class T>
bool holds_error([[maybe_unused]] const T& outcome) {
    if constexpr (!ExpectedLike<T>)
        return false;
    else if constexpr (std::is_void_v<typename T::value_type>)
        return !outcome.has_value();
    else
        return !outcome.has_value() || holds_error(*outcome);
}

template <class T>
inline constexpr bool is_unexpected = false;
template <class E>
inline constexpr bool is_unexpected<std::unexpected<E>> = true;

// Types whose purpose is to report an error. category() finds std::error_code, std::error_condition and those of Boost;
// ok() finds the Status of Abseil, gRPC, LevelDB and RocksDB.
template <class T>
concept ErrorLike = std::same_as<T, Error> || std::same_as<T, Errc> || std::same_as<T, std::exception_ptr> ||
                    std::convertible_to<T*, const std::exception*> || is_unexpected<T> ||
                    std::is_error_code_enum_v<T> || std::is_error_condition_enum_v<T> ||
                    requires(const T& code) { code.category().message(code.value()); } || requires(const T& status) {
                        { status.ok() } -> std::same_as<bool>;
                    };

// Whether a T may carry an error that holds_error() does not see: by itself, or within an optional, variant, pair or
// tuple. Containers are data, such as a list of the rows that an import has skipped.
template <class T>
struct HidesError : std::bool_constant<ErrorLike<T>> {};
template <template <class...> class Wrapper, class... Parts>
    requires(!ExpectedLike<Wrapper<Parts...>> && !requires(const Wrapper<Parts...>& all) { all.size(); })
struct HidesError<Wrapper<Parts...>>
    : std::bool_constant<ErrorLike<Wrapper<Parts...>> ||
                         ((ExpectedLike<std::remove_cvref_t<Parts>> || HidesError<std::remove_cvref_t<Parts>>::value) ||
                          ...)> {};
template <ExpectedLike T>
struct HidesError<T> : HidesError<std::remove_cv_t<typename T::value_type>> {};

template <class Returned>
struct HasClearOutcome {
    static_assert(!HidesError<Returned>::value,
                  "kvilt: transact() cannot tell from this return type whether to commit. To abort with an error of "
                  "your own, let the function return std::expected<T, YourError>; to commit and return the value as "
                  "data, wrap it in a struct.");
};

// What transact() returns for a function that returns a T.
template <class T>
struct OutcomeOf {
    using type = Result<T>;
};
template <class T>
    requires(!std::same_as<T, std::remove_cvref_t<T>>)
struct OutcomeOf<T> : OutcomeOf<std::remove_cvref_t<T>> {};
template <class T>
struct OutcomeOf<Result<T>> {
    using type = Result<T>;
};
template <class T>
struct OutcomeOf<OwningResult<T>> : OutcomeOf<Result<T>> {};
template <class E>
struct OutcomeOf<std::unexpected<E>> { // rejected by HasClearOutcome, whose message should be the first error
    using type = Result<void>;
};

template <class T>
concept IsContainer = requires { typename T::const_iterator; };

// The return type of transact(): the outcome, in the form that a range-for loop may go over if it has a container.
template <class Returned, class T = typename OutcomeOf<Returned>::type::value_type>
using TransactResult =
    std::conditional_t<std::same_as<std::remove_cvref_t<Returned>, OwningResult<T>> || IsContainer<T>, OwningResult<T>,
                       Result<T>>;

} // namespace kvilt::detail
