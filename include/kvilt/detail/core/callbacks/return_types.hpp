// Recognizes callbacks whose work or result would outlive the call. Only the return type can tell.
#pragma once

#include <kvilt/core/result.hpp>

#include <coroutine>
#include <cstddef>
#include <string_view> // declares enable_borrowed_range, at a fraction of the cost of <ranges>
#include <type_traits>

namespace kvilt::inline KVILT_ABI::detail {

// The result of a coroutine, or another promise of later work: an awaitable, a future or a sender.
template <class T>
concept Deferred = std::is_class_v<T> && (requires { typename std::coroutine_traits<T>::promise_type; } ||
                                          requires(T& task) { task.await_ready(); } ||
                                          requires(T& task) { static_cast<T&&>(task).operator co_await(); } ||
                                          requires(T& future) { future.wait(), future.valid(); } ||
                                          requires { typename T::sender_concept; });

// Call this wherever a callback is accepted. The return type is deduced, so that the assertion is the first error.
template <class Returned>
constexpr auto refuse_coroutine() noexcept {
    static_assert(!Deferred<std::remove_cvref_t<Returned>>,
                  "kvilt: this function must finish before it returns, so it cannot be a coroutine or return a future. "
                  "Use co_await before or after the call, or hold a kvilt::begin_transaction() across it.");
}

// Call this instead if the callback's result is discarded.
template <class Returned>
constexpr auto refuse_lost_result() noexcept {
    detail::refuse_coroutine<Returned>();
    static_assert(!is_result_or_expected<std::remove_cvref_t<Returned>>,
                  "kvilt: the error that this function returns would be lost. Keep it in a variable, or call value() "
                  "to throw it.");
}

// Whether a T refers to something that it does not own. Scans, queries, cursors and snapshots declare ReadsLazily.
template <class T>
concept Borrows = std::is_reference_v<T> || (std::is_pointer_v<T> && std::is_object_v<std::remove_pointer_t<T>>) ||
                  std::ranges::enable_borrowed_range<T> || !std::is_same_v<std::unwrap_reference_t<T>, T> ||
                  requires { typename T::iterator_category; } || requires { typename T::ReadsLazily; } || Deferred<T>;

// Extends Borrows to the contents of optionals, tuples, containers and other class templates. The error of a result
// does not count, because it is commonly a string literal.
template <class T>
inline constexpr bool may_dangle = Borrows<T>;
template <template <class...> class Holder, class... Parts>
inline constexpr bool may_dangle<Holder<Parts...>> = [] {
    if constexpr (is_result_or_expected<Holder<Parts...>>)
        return may_dangle<std::remove_cv_t<typename Holder<Parts...>::value_type>>;
    else
        return Borrows<Holder<Parts...>> || (may_dangle<std::remove_cv_t<Parts>> || ...);
}();
template <template <class, std::size_t> class Array, class Element, std::size_t size>
inline constexpr bool may_dangle<Array<Element, size>> =
    Borrows<Array<Element, size>> || may_dangle<std::remove_cv_t<Element>>;

} // namespace kvilt::inline KVILT_ABI::detail
