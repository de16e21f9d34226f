// A non-owning reference to a callable, like C++26's std::function_ref.
#pragma once

#include <kvilt/detail/core/namespaces.hpp>
#include <kvilt/detail/env/os/compiler.hpp>

#include <type_traits>

namespace kvilt::inline KVILT_ABI::detail {

template <class Signature>
class FunctionRef;

// A function that takes its callback as a FunctionRef is compiled once rather than once per caller. The calls are
// indirect, so hot paths use a template parameter instead. The callable must outlive the reference.
template <class R, class... Args>
class FunctionRef<R(Args...)> {
public:
    template <class F>
        requires(!std::is_same_v<F, FunctionRef>)
    [[KVILT_ALWAYS_INLINE]] FunctionRef(const F& callable) noexcept
        : callable_(KVILT_ADDRESS_OF(callable)), call_(&call<F>) {}

    [[KVILT_ALWAYS_INLINE]] R operator()(Args... args) const { return call_(callable_, static_cast<Args&&>(args)...); }

private:
    template <class F>
    static R call(const void* callable, Args... args) {
        return (*static_cast<const F*>(callable))(static_cast<Args&&>(args)...);
    }

    const void* callable_;
    R (*call_)(const void*, Args...);
};

} // namespace kvilt::inline KVILT_ABI::detail
