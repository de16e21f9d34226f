// The macros for separate compilation.
// docs/decisions/0064-offer-optional-separate-compilation-of-cold-functions.md
#pragma once

#include <kvilt/detail/core/namespaces.hpp>
#include <kvilt/detail/env/os/compiler.hpp>

// Marks the declaration (in x.hpp) and definition (in x.ipp) of a cold, non-template function. By default, x.hpp
// includes x.ipp. With KVILT_SEPARATE_COMPILATION it does not, and the program links the objects built from kvilt/src/.
// The macro must never change a type, so that files compiled with and without it can be linked together.
#ifdef KVILT_SEPARATE_COMPILATION
#define KVILT_DECL
#else
#define KVILT_DECL inline
#endif

// Declares a class template instantiation that most programs need. With KVILT_SEPARATE_COMPILATION, unoptimized files
// link its members from kvilt/src/templates.cpp. Optimized files instantiate the members themselves, so that inlining
// is unaffected. Files built with ThreadSanitizer do the same, because it reports false races if the library's atomics
// are not instrumented. Even with `extern template`, g++ instantiates every member that it could inline, so large cold
// members are marked [[KVILT_NOINLINE]].
#if defined(KVILT_INSTANTIATE_TEMPLATES)
#define KVILT_PRECOMPILED(...) template class __VA_ARGS__
#elif defined(KVILT_SEPARATE_COMPILATION) && !defined(KVILT_OPTIMIZED) && !defined(KVILT_THREAD_SANITIZER)
#define KVILT_PRECOMPILED(...) extern template class __VA_ARGS__
#else
#define KVILT_PRECOMPILED(...) static_assert(true)
#endif
