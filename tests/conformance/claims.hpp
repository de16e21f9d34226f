// Checks that a front end claims a capability if and only if the capability's calls compile.
//
// 1. If it is claimed, the calls compile: compile_claimed_calls() instantiates them for each front end.
// 2. If it is not, they are refused. A refusal is a static_assert in a function's body, which `requires` cannot see.
//    But all front ends share one definition of each call, so it suffices to show that this definition obeys the claim.
//    The tests compile_fail_unclaimed_* make each call on a Claiming whose backend could serve it, and expect a
//    refusal.
// 3. fetch() is not shared, and is refused by a constraint, so it is probed directly.
#pragma once

#include <kvilt/database/handle.hpp>
#include <kvilt/transaction.hpp>

#include <type_traits>
#include <utility>

namespace conformance {

// Is never called. Its return type is deduced, so decltype instantiates the calls without generating code for them.
template <class F>
auto compile_claimed_calls([[maybe_unused]] F& front_end) {
    using kvilt::Capability;
    static_assert(F::provides == F::provides.without_traits(), "a front end claims a trait");
    // A type-erased backend has every member, and aborts in those that it does not declare.
    static_assert(kvilt::detail::BackendIn<F>::provides.has(F::provides), "a front end claims more than its backend");
    static_assert(F::template has<Capability::replicated> == requires { front_end.fetch("key"); });
    if constexpr (F::template has<Capability::replicated>) static_cast<void>(front_end.fetch("key"));
#define CALL(name, capability, ...)                                                                                    \
    static_assert(F::template has<Capability::capability> == F::provides.has(Capability::capability));                 \
    if constexpr (F::template has<Capability::capability>) static_cast<void>(__VA_ARGS__);
#include "calls.def"
#undef CALL
}

// Holds, or fails to compile.
template <class... FrontEnds>
inline constexpr bool claims_compile =
    (std::is_void_v<decltype(conformance::compile_claimed_calls(std::declval<FrontEnds&>()))> && ...);

// A front end on the backend of `Handle` that claims or denies one capability, whatever the truth is.
template <kvilt::Capability capability, bool claimed, class Handle = kvilt::Database>
struct Claiming : kvilt::Reads<Claiming<capability, claimed, Handle>>,
                  kvilt::Writes<Claiming<capability, claimed, Handle>>,
                  kvilt::Maintenance<Claiming<capability, claimed, Handle>> {
    using PutOptions = typename Handle::PutOptions;
    using EraseOptions = typename Handle::EraseOptions;
    using WriteResult = typename Handle::WriteResult;
    static constexpr kvilt::Capabilities provides =
        (Handle::provides - capability) | kvilt::Capabilities{capability}.when(claimed);
    template <kvilt::Capability one>
    static constexpr bool has = provides.has(one);

    kvilt::Result<void> check_usable(kvilt::detail::Access = {}) const { return backend_.check(); }

    kvilt::detail::BackendOwner<kvilt::detail::BackendIn<Handle>, true> backend_;
};

} // namespace conformance
