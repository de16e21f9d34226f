// Assertions for kvilt's own invariants.
//
// They are off unless KVILT_ENABLE_ASSERTS is defined, whatever NDEBUG says: a user's debug build should neither
// compile nor run them. kvilt's tests, simulations and fuzzers turn them on. The macro must never change a type, so
// that files compiled with and without it can be linked together.
//
// An assertion never guards input. Bad arguments and damaged files get an Error.
#pragma once

#include <kvilt/detail/core/platform.hpp>

#include <cstdio>
#include <cstdlib>

namespace kvilt::inline KVILT_ABI::detail {

[[noreturn, KVILT_COLD]] inline void assertion_failed(const char* condition, const char* file, int line) noexcept {
    std::fprintf(stderr, "%s:%d: kvilt: Assertion `%s' failed.\n", file, line, condition);
    std::abort();
}

} // namespace kvilt::inline KVILT_ABI::detail

// When assertions are off, the condition is still type-checked, but is not evaluated and instantiates no function body.
#ifdef KVILT_ENABLE_ASSERTS
#define KVILT_ASSERT(...) ((__VA_ARGS__) ? void() : ::kvilt::detail::assertion_failed(#__VA_ARGS__, __FILE__, __LINE__))
#else
#define KVILT_ASSERT(...) static_cast<void>(sizeof(!(__VA_ARGS__)))
#endif
