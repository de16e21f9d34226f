// Checks kvilt's requirements on the platform and compiler, and defines the macros for separate compilation.
#pragma once

#if defined(_WIN32)
#error "kvilt does not run on Windows: it needs Linux"
#elif __SIZEOF_POINTER__ < 8
#error "kvilt needs a 64-bit system, because it maps whole files into memory"
#elif __BYTE_ORDER__ != __ORDER_LITTLE_ENDIAN__
#error "kvilt needs a little-endian machine, because it reads mapped files without byte swapping"
#elif __cplusplus <= 202002L
#error "kvilt needs C++23: compile with -std=c++23"
#endif

#include <version>

#if !defined(__cpp_lib_expected)
#error "kvilt needs std::expected: compile with g++ 12 or clang 19, or with clang 16 and libc++"
#endif

// Marks the declaration (in x.hpp) and definition (in x.ipp) of a cold, non-template function. By default, x.hpp
// includes x.ipp. With KVILT_SEPARATE_COMPILATION it does not, and the program links the objects built from kvilt/src/.
// The macro must never change a type, so that files compiled with and without it can be linked together.
#ifdef KVILT_SEPARATE_COMPILATION
#define KVILT_DECL
#else
#define KVILT_DECL inline
#endif

#if defined(__SANITIZE_THREAD__)
#define KVILT_THREAD_SANITIZER
#elif defined(__has_feature)
#if __has_feature(thread_sanitizer)
#define KVILT_THREAD_SANITIZER
#endif
#endif

// Declares a class template instantiation that most programs need. With KVILT_SEPARATE_COMPILATION, unoptimized files
// link its members from kvilt/src/templates.cpp. Optimized files instantiate the members themselves, so that inlining
// is unaffected. Files built with ThreadSanitizer do the same, because it reports false races if the library's atomics
// are not instrumented. Even with `extern template`, g++ instantiates every member that it could inline, so large cold
// members are marked [[gnu::noinline]].
#if defined(KVILT_INSTANTIATE_TEMPLATES)
#define KVILT_PRECOMPILED(...) template class __VA_ARGS__
#elif defined(KVILT_SEPARATE_COMPILATION) && !defined(__OPTIMIZE__) && !defined(KVILT_THREAD_SANITIZER)
#define KVILT_PRECOMPILED(...) extern template class __VA_ARGS__
#else
#define KVILT_PRECOMPILED(...) static_assert(true)
#endif
