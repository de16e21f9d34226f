// Uses the return value of a transaction's function to decide whether to commit or abort.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/core/callbacks/return_types.hpp>

#include <concepts>
#include <cstddef>
#include <exception>
#include <expected>
#include <optional>
#include <system_error>
#include <type_traits>
#include <utility>
#include <variant>

namespace kvilt::inline KVILT_ABI::detail {

// Matches Result, std::expected and similar types from other libraries.
template <class T>
concept ExpectedLike = requires(const T& outcome) {
    typename T::value_type;
    { outcome.has_value() } -> std::same_as<bool>;
    outcome.error();
};

// Matches types that exist to report errors. The category() test matches std::error_code, std::error_condition and
// their Boost equivalents. The ok() test matches the Status types of Abseil, gRPC, LevelDB and RocksDB.
template <class T>
concept ErrorLike =
    std::same_as<T, Error> || std::same_as<T, std::exception_ptr> || std::convertible_to<T*, const std::exception*> ||
    is_unexpected<T> || std::is_error_code_enum_v<T> || std::is_error_condition_enum_v<T> ||
    requires(const T& code) { code.category().message(code.value()); } || requires(const T& status) {
        { status.ok() } -> std::same_as<bool>;
    };

// True if a T can carry an error that flatten() would miss, either directly or inside an optional, variant, pair or
// tuple. A container of errors does not count, because it may be an ordinary result, such as a list of the rows that an
// import skipped.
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
    using IsNoCoroutine = decltype(detail::refuse_coroutine<Returned>());
    static_assert(
        Deferred<Returned> || !may_dangle<Returned>,
        "kvilt: the result of transact() outlives the transaction, so it cannot be or contain a view, pointer, "
        "scan, query or handle. Return the data itself, such as a std::string, a row or page().");
    static_assert(!HidesError<Returned>::value,
                  "kvilt: transact() cannot tell from this return type whether to commit. To abort with an error of "
                  "your own, let the function return std::expected<T, YourError>; to commit and return the value as "
                  "data, wrap it in a struct.");
};

// An error type that can hold both the application's error E and the errors in `Others`.
template <class E, class Others>
struct JoinedError {
    static_assert(std::same_as<Others, Error> || std::same_as<Others, std::variant<E, Error>>,
                  "kvilt: the function passed to transact() returns two different custom error types. Return "
                  "std::expected<T, YourError> with a single error type.");
    using type = std::variant<E, Error>;
};
template <class Others>
struct JoinedError<Error, Others> {
    using type = Others;
};
template <class E, class Others>
struct JoinedError<std::variant<E, Error>, Others> : JoinedError<E, Others> {};

// The outcome of a function that returns T. It is never nested, so a single check tells whether the transaction
// committed.
template <class T>
struct OutcomeOf {
    using type = Result<T>;
};
template <ExpectedLike T>
struct OutcomeOf<T> {
    using Inner = typename OutcomeOf<std::remove_cv_t<typename T::value_type>>::type;
    using Own = std::remove_cvref_t<decltype(std::declval<T&>().error())>;
    using type = Result<typename Inner::value_type, typename JoinedError<Own, typename Inner::error_type>::type>;
};
// HasClearOutcome rejects this type with a helpful message. This specialization only prevents other compiler errors
// from appearing before that message.
template <class E>
struct OutcomeOf<std::unexpected<E>> {
    using type = Result<void>;
};

// Converts the function's return value to the return type of transact().
template <class Outcome, class T>
Outcome flatten(T returned) {
    if constexpr (is_unexpected<T>) {
        return {};
    } else if constexpr (!ExpectedLike<T>) {
        return Outcome(std::in_place, std::move(returned));
    } else {
        if (!detail::succeeded(returned)) return std::unexpected(std::move(returned).error());
        if constexpr (std::is_void_v<typename T::value_type>)
            return {};
        else
            return detail::flatten<Outcome>(*std::move(returned));
    }
}

[[KVILT_COLD]] KVILT_DECL std::unexpected<Error> too_many_conflicts(std::size_t attempts);
[[KVILT_COLD]] KVILT_DECL std::unexpected<Error> commit_conflicts();
// `operation` is "commit" or "roll back".
[[KVILT_COLD]] KVILT_DECL std::unexpected<Error> ended_inside_transact(const char* operation);
[[KVILT_COLD]] KVILT_DECL std::unexpected<Error> ended_by_callback(const char* operation);

} // namespace kvilt::inline KVILT_ABI::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/txn/transaction_outcome.ipp>
#endif
