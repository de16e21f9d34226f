// Gives library code outside the store classes access to a store's backend.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/env/lifetime.hpp>

#include <type_traits>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail {

// A friend of every front end.
struct BackendAccess {
    // The precondition for every call: the store is open, and was not inherited through fork().
    template <class S>
    [[KVILT_ALWAYS_INLINE]] static Result<void> check(const S& store) {
        return store.check_usable();
    }
    // The precondition for reads and writes, which also must not bypass a transaction.
    template <class S>
    [[KVILT_ALWAYS_INLINE]] static Result<void> check(const S& store, [[maybe_unused]] Access access) {
        if constexpr (HasAccessFlag<std::remove_cvref_t<decltype(*store.backend_)>>)
            return store.check_usable(access);
        else
            return store.check_usable();
    }
    template <class S>
    [[KVILT_ALWAYS_INLINE]] static auto& backend(S& store) {
        static_assert(
            requires { sizeof(S::backend_); },
            "kvilt: a store is needed here, such as a kvilt::Database, and not a map, a table or a directory. If the "
            "store is in a Result or behind a pointer, pass *store.");
        return *store.backend_;
    }
    template <class S>
    static const std::shared_ptr<Lifetime>& lifetime(const S& store) noexcept {
        return store.backend_.lifetime();
    }
    template <class S>
    static Result<void> close(S& store) {
        return store.backend_.close();
    }
    // Gives a moved-from store a new backend.
    template <class S, class Backend>
    static void adopt(S& store, std::unique_ptr<Backend> backend) {
        store.backend_ = decltype(store.backend_)(std::move(backend));
    }
    // Returns a reference for handles that may outlive the store. It is not open if the store was closed or moved from.
    template <class S>
    static auto ref(S& store) noexcept {
        return store.backend_.ref();
    }
    // Returns a second store object for the same backend, for helpers that call the store later. It stays valid when
    // `store` is moved, and the lease becomes empty when `store` is closed or destroyed.
    template <class S>
    static Lease<S> borrow(S& store) {
        return {store.backend_.lifetime(), [&] { return S(decltype(store.backend_)(*store.backend_)); }};
    }

    static const auto& requests(const auto& client) { return client.backend_.requests; }
};

// The backend type of a front end. `S` must be a complete type.
template <class S>
using BackendIn = std::remove_cvref_t<decltype(BackendAccess::backend(std::declval<S&>()))>;

} // namespace kvilt::inline KVILT_ABI::detail
