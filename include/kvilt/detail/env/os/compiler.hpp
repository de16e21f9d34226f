// Checks kvilt's requirements on the compiler, and wraps every compiler extension that the library uses.
// docs/decisions/0100-keep-the-operating-system-and-the-compiler-in-one-layer.md
//
// Each wrapper has a form for g++ and clang (including clang-cl), and a form in standard C++, which MSVC uses. Defining
// KVILT_WITHOUT_BUILTINS selects the standard forms on any compiler, so that they can be tested.
#pragma once

#include <kvilt/version.hpp>

#if defined(__SIZEOF_POINTER__) ? __SIZEOF_POINTER__ < 8 : !defined(_WIN64)
#error "kvilt needs a 64-bit system, because it maps whole files into memory"
#elif __BYTE_ORDER__ != __ORDER_LITTLE_ENDIAN__
#error "kvilt needs a little-endian machine, because it reads mapped files without byte swapping"
#elif (defined(_MSVC_LANG) ? _MSVC_LANG : __cplusplus) <= 202002L
#error "kvilt needs C++23: compile with -std=c++23, or with /std:c++latest"
#endif

#include <version>

#if !defined(__cpp_lib_expected)
#error "kvilt needs std::expected: compile with g++ 12 or clang 19, or with clang 16 and libc++"
#endif

#if defined(__GNUC__) || defined(__clang__)
#define KVILT_GNU
#endif
#ifdef __GLIBCXX__
#define KVILT_LIBSTDCXX
#endif
#if defined(KVILT_GNU) && !defined(KVILT_WITHOUT_BUILTINS)
#define KVILT_BUILTINS
#endif

#include <cstddef>
#include <cstdint>
#include <type_traits>

#ifndef KVILT_BUILTINS
#include <atomic>
#include <cmath>
#include <limits>
#endif
#ifndef KVILT_GNU
#include <intrin.h>
#endif
#ifdef _MSVC_STL_VERSION
#include <yvals.h> // the headers above do not define _ITERATOR_DEBUG_LEVEL
#endif

// ---- Attributes. Write them in double brackets, as in [[KVILT_COLD, KVILT_NOINLINE]]; an empty one is allowed there.

#ifdef KVILT_GNU
#define KVILT_ALWAYS_INLINE gnu::always_inline
#define KVILT_NOINLINE gnu::noinline
#ifdef _MSVC_STL_VERSION // its <atomic> enables cx16, and clang refuses to flatten that into code without the feature
#define KVILT_FLATTEN
#else
#define KVILT_FLATTEN gnu::flatten
#endif
#define KVILT_COLD gnu::cold
#define KVILT_USED gnu::used
#define KVILT_INLINE_LAMBDA __attribute__((always_inline)) // follows the parameters, and takes no brackets
#else
#define KVILT_ALWAYS_INLINE msvc::forceinline
#define KVILT_NOINLINE msvc::noinline
#define KVILT_FLATTEN msvc::flatten
#define KVILT_COLD
#define KVILT_USED
#define KVILT_INLINE_LAMBDA
#endif

#if __has_cpp_attribute(msvc::no_unique_address) // MSVC and clang-cl ignore the standard attribute
#define KVILT_NO_UNIQUE_ADDRESS msvc::no_unique_address
#else
#define KVILT_NO_UNIQUE_ADDRESS no_unique_address
#endif

// ---- Linkage.

#if defined(_WIN32)
#define KVILT_HIDDEN // a DLL shares no symbol unless it is asked to
#define KVILT_DLL_IMPORT __declspec(dllimport)
#else
#define KVILT_HIDDEN gnu::visibility("hidden")
#define KVILT_VISIBLE gnu::visibility("default")
// Follows the declaration of a function, and binds it to a function of the C library whose header we avoid.
#define KVILT_C_SYMBOL(name) asm(KVILT_QUOTE(__USER_LABEL_PREFIX__) name)
#define KVILT_QUOTE(text) KVILT_QUOTE_(text)
#define KVILT_QUOTE_(text) #text
#endif

// ---- Build settings.

#if defined(__OPTIMIZE__) || (!defined(KVILT_GNU) && defined(NDEBUG))
#define KVILT_OPTIMIZED
#endif

#if defined(_WIN32) || (defined(__PIC__) && !defined(__PIE__))
#define KVILT_MAY_BE_SHARED_LIBRARY
#endif

#if defined(__has_feature)
#define KVILT_HAS_FEATURE(name) __has_feature(name)
#else
#define KVILT_HAS_FEATURE(name) 0
#endif

#if defined(__SANITIZE_ADDRESS__) || KVILT_HAS_FEATURE(address_sanitizer)
#define KVILT_ADDRESS_SANITIZER
#endif

#if defined(__SANITIZE_THREAD__) || KVILT_HAS_FEATURE(thread_sanitizer)
#define KVILT_THREAD_SANITIZER
#define KVILT_NO_THREAD_SANITIZER gnu::no_sanitize_thread
#endif

#if defined(__clang__)                                // see thread_annotations.hpp
#define KVILT_LIFETIME_BOUND [[clang::lifetimebound]] // the result refers to the object
#define KVILT_THREAD_ANALYSIS
#define KVILT_THREAD_ANNOTATION(x) __attribute__((x))
#else
#define KVILT_LIFETIME_BOUND
#define KVILT_THREAD_ANNOTATION(x)
#endif

// ---- Expressions.

#ifdef KVILT_GNU
#define KVILT_FUNCTION_SIGNATURE __PRETTY_FUNCTION__ // parsed in detail/core/reflection/signatures.hpp
#define KVILT_FRAME_ADDRESS() __builtin_frame_address(0)
#else
#define KVILT_FUNCTION_SIGNATURE __FUNCSIG__
#define KVILT_FRAME_ADDRESS() _AddressOfReturnAddress()
#endif

// std::addressof() without <memory>. All three compilers have this builtin.
#define KVILT_ADDRESS_OF(object) __builtin_addressof(object)
#define KVILT_NEW_ALIGNMENT __STDCPP_DEFAULT_NEW_ALIGNMENT__

// These generate no code. KVILT_SIDE_EFFECT() keeps the optimizer from treating its function as pure, and its loop as
// a known idiom. KVILT_OPAQUE() makes it forget what it knows about an integer or a pointer.
#ifdef KVILT_BUILTINS
#define KVILT_SIDE_EFFECT() asm volatile("")
#define KVILT_OPAQUE(variable) asm("" : "+r"(variable))
#else
#define KVILT_SIDE_EFFECT() ::std::atomic_signal_fence(::std::memory_order_seq_cst)
#define KVILT_OPAQUE(variable) static_cast<void>(variable)
#endif

// Atomic accesses to a plain integer. std::atomic_ref would do, but libc++ lacks it before version 19, and it is slow
// in unoptimized builds.
#ifdef KVILT_BUILTINS
#define KVILT_LOAD_RELAXED(word) __atomic_load_n(&(word), __ATOMIC_RELAXED)
#define KVILT_LOAD_ACQUIRE(word) __atomic_load_n(&(word), __ATOMIC_ACQUIRE)
#define KVILT_STORE_RELAXED(word, value) __atomic_store_n(&(word), value, __ATOMIC_RELAXED)
#define KVILT_STORE_RELEASE(word, value) __atomic_store_n(&(word), value, __ATOMIC_RELEASE)
#else
#define KVILT_ATOMIC(word) ::std::atomic_ref(const_cast<::std::remove_cvref_t<decltype(word)>&>(word))
#define KVILT_LOAD_RELAXED(word) KVILT_ATOMIC(word).load(::std::memory_order_relaxed)
#define KVILT_LOAD_ACQUIRE(word) KVILT_ATOMIC(word).load(::std::memory_order_acquire)
#define KVILT_STORE_RELAXED(word, value) KVILT_ATOMIC(word).store(value, ::std::memory_order_relaxed)
#define KVILT_STORE_RELEASE(word, value) KVILT_ATOMIC(word).store(value, ::std::memory_order_release)
#endif

// A function of <cmath>, which is slow to compile, as in KVILT_MATH(ceil)(x).
#ifdef KVILT_BUILTINS
#define KVILT_MATH(name) __builtin_##name
#else
#define KVILT_MATH(name) ::std::name
#endif

namespace kvilt::inline KVILT_ABI::detail {

// Distinguishes the standard libraries, and their modes, that lay out the same type differently. Less than 8.
#if defined(_LIBCPP_VERSION)
inline constexpr std::uint64_t standard_library_abi = 1;
#elif defined(_GLIBCXX_DEBUG)
inline constexpr std::uint64_t standard_library_abi = 2 + _GLIBCXX_USE_CXX11_ABI;
#elif defined(_GLIBCXX_USE_CXX11_ABI)
inline constexpr std::uint64_t standard_library_abi = 4 + _GLIBCXX_USE_CXX11_ABI;
#else
inline constexpr std::uint64_t standard_library_abi = (6 + _ITERATOR_DEBUG_LEVEL) % 8;
#endif

// Sets `product` to a * b and returns false, or returns true if that does not fit. The three integer types may differ.
template <class A, class B, class Product>
[[KVILT_ALWAYS_INLINE]] constexpr bool product_overflows(A a, B b, Product& product) noexcept {
#ifdef KVILT_BUILTINS
    return __builtin_mul_overflow(a, b, &product);
#else
    const auto magnitude = [](auto number) {
        return number > 0 ? static_cast<std::uint64_t>(number) : 0 - static_cast<std::uint64_t>(number);
    };
    using Limits = std::numeric_limits<Product>;
    const bool is_negative = (a > 0) != (b > 0);
    if (b != 0 && magnitude(a) > magnitude(is_negative ? (Limits::min)() : (Limits::max)()) / magnitude(b)) return true;
    product = static_cast<Product>(static_cast<std::uint64_t>(a) * static_cast<std::uint64_t>(b));
    return false;
#endif
}

// Sets `sum` to a + b and returns false, or returns true if that does not fit.
template <class T>
[[KVILT_ALWAYS_INLINE]] constexpr bool sum_overflows(T a, T b, T& sum) noexcept {
#ifdef KVILT_BUILTINS
    return __builtin_add_overflow(a, b, &sum);
#else
    if (b > 0 ? a > (std::numeric_limits<T>::max)() - b : a < (std::numeric_limits<T>::min)() - b) return true;
    sum = a + b;
    return false;
#endif
}

// Compares two 128-bit numbers. The builtin form compiles to a subtraction with borrow, which halves the latency of
// comparing the halves separately.
[[KVILT_ALWAYS_INLINE]] inline bool is_less_128(std::uint64_t a_high, std::uint64_t a_low, std::uint64_t b_high,
                                                std::uint64_t b_low) noexcept {
#ifdef KVILT_BUILTINS
    __extension__ using Wide = unsigned __int128;
    return (Wide{a_high} << 64 | a_low) < (Wide{b_high} << 64 | b_low);
#else
    return a_high < b_high || (a_high == b_high && a_low < b_low);
#endif
}

// Returns `condition ? at + count : at` without a branch, for a condition that cannot be predicted.
template <class T>
[[KVILT_ALWAYS_INLINE]] inline T* advance_if(bool condition, T* at, std::size_t count) noexcept {
#if defined(KVILT_BUILTINS) && defined(__clang__)
    return __builtin_unpredictable(condition) ? at + count : at;
#else
    return at + (count & (std::size_t{0} - static_cast<std::size_t>(condition)));
#endif
}

// Returns a == b, working around g++ 12. With -fsanitize=undefined, that compiler assumes that two variables may both
// be at address 0, so it cannot prove at compile time that two addresses differ. It can still prove that they are
// equal, so a comparison that is not a constant counts as false.
constexpr bool is_same_address(const char* a, const char* b) noexcept {
#if defined(KVILT_GNU) && !defined(__clang__)
    if consteval {
        return __builtin_constant_p(a == b) && a == b;
    }
#endif
    return a == b;
}

// Prefetches `count` cache lines of `line_bytes` each. g++ (at least version 12) treats a function that only prefetches
// as having no side effects, and drops calls to it that are not yet inlined. The empty asm statement counts as a side
// effect. There is only one, so that the other addresses need no registers.
[[KVILT_ALWAYS_INLINE]] inline void prefetch([[maybe_unused]] std::uintptr_t address, std::size_t count,
                                             [[maybe_unused]] std::size_t line_bytes) noexcept {
#ifdef KVILT_BUILTINS
    asm volatile("" : : "r"(address));
#endif
    for (std::size_t line = 0; line < count; ++line) {
#ifdef KVILT_BUILTINS
        __builtin_prefetch(reinterpret_cast<const void*>(address + line_bytes * line));
#elif !defined(KVILT_GNU) && defined(_M_X64)
        _mm_prefetch(reinterpret_cast<const char*>(address + line_bytes * line), _MM_HINT_T0);
#elif !defined(KVILT_GNU) && defined(_M_ARM64)
        __prefetch(reinterpret_cast<const void*>(address + line_bytes * line));
#endif
    }
}

} // namespace kvilt::inline KVILT_ABI::detail
