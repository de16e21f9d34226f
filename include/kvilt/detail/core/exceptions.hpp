// Exception macros for code that must also compile with -fno-exceptions. In such a build, running out of memory aborts
// the program, and the library's catch blocks never run.
#pragma once

#include <kvilt/detail/core/namespaces.hpp>
#include <kvilt/detail/env/os/compiler.hpp>

#include <cstdlib>
#include <new>

#if defined(__cpp_exceptions)
#define KVILT_TRY_BLOCK try
#define KVILT_CATCH(...) catch (__VA_ARGS__)
#else
#define KVILT_TRY_BLOCK if (true)
#define KVILT_CATCH(...) else
#endif

namespace kvilt::inline KVILT_ABI::detail {

[[noreturn, KVILT_COLD]] inline void throw_bad_alloc() {
#if defined(__cpp_exceptions)
    throw std::bad_alloc();
#else
    std::abort();
#endif
}

// May be called only inside KVILT_CATCH.
[[noreturn, KVILT_COLD]] inline void rethrow() {
#if defined(__cpp_exceptions)
    throw;
#else
    std::abort();
#endif
}

} // namespace kvilt::inline KVILT_ABI::detail
