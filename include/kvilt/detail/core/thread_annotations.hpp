// Annotations for clang's thread-safety analysis (-Wthread-safety), and the lock types that the analysis can follow.
// https://clang.llvm.org/docs/ThreadSafetyAnalysis.html
//
// libstdc++ does not annotate its mutexes or lock guards. To have a field checked, declare its mutex as a CheckedMutex
// and lock it with MutexLock or UniqueLock. With other compilers, the macros expand to nothing and the three types are
// aliases of the standard ones.
//
// The analysis works on one function at a time and compares locks by their spelling. It cannot follow a lock into a
// lambda, into a container of locks, or into another object that refers to the same mutex. In those cases, a comment
// states the locking rule instead.
#pragma once

#include <mutex>

#if defined(__clang__)
#define KVILT_THREAD_ANNOTATION(x) __attribute__((x))
#else
#define KVILT_THREAD_ANNOTATION(x)
#endif

// The field may be read or written only while `mutex` is held.
#define KVILT_GUARDED_BY(mutex) KVILT_THREAD_ANNOTATION(guarded_by(mutex))
// The caller must hold these locks.
#define KVILT_REQUIRES(...) KVILT_THREAD_ANNOTATION(requires_capability(__VA_ARGS__))
// The caller must not hold these locks, because the function acquires them.
#define KVILT_EXCLUDES(...) KVILT_THREAD_ANNOTATION(locks_excluded(__VA_ARGS__))

namespace kvilt::detail {

#if defined(__clang__)

template <class Mutex>
class __attribute__((capability("mutex"))) CheckedMutex : public Mutex {};

// An annotated std::lock_guard.
template <class Mutex>
class __attribute__((scoped_lockable)) MutexLock {
public:
    explicit MutexLock(Mutex& mutex) __attribute__((acquire_capability(mutex))) : guard_(mutex) {}
    ~MutexLock() __attribute__((release_capability())) {}

private:
    std::lock_guard<Mutex> guard_;
};

// An annotated std::unique_lock, for use with a condition variable or for unlocking early.
template <class Mutex>
class __attribute__((scoped_lockable)) UniqueLock : public std::unique_lock<Mutex> {
public:
    explicit UniqueLock(CheckedMutex<Mutex>& mutex) __attribute__((acquire_capability(mutex)))
        : std::unique_lock<Mutex>(mutex) {}
    ~UniqueLock() __attribute__((release_capability())) {}

    void lock() __attribute__((acquire_capability())) { std::unique_lock<Mutex>::lock(); }
    void unlock() __attribute__((release_capability())) { std::unique_lock<Mutex>::unlock(); }
};

#else

template <class Mutex>
using CheckedMutex = Mutex;
template <class Mutex>
using MutexLock = std::lock_guard<Mutex>;
template <class Mutex>
using UniqueLock = std::unique_lock<Mutex>;

#endif

} // namespace kvilt::detail
