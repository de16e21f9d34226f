// Annotations for clang's thread-safety analysis (-Wthread-safety), and the lock types that the analysis can follow.
// https://clang.llvm.org/docs/ThreadSafetyAnalysis.html
//
// libstdc++ does not annotate its mutexes or lock guards. To have a field checked, declare its mutex as a CheckedMutex
// and lock it with MutexLock or UniqueLock. With other compilers, the macros expand to nothing and the lock types are
// aliases of the standard ones.
//
// The analysis works on one function at a time and compares locks by their spelling, so it cannot tell that two objects
// refer to the same mutex. Declare such a mutex as a RoleMutex, and name its LockRole in the annotations. The analysis
// then proves that a mutex with that role is held, but not which instance.
//
// A lambda is analyzed as a separate function and needs its own annotation. Constructors and destructors are not
// checked.
#pragma once

#include <kvilt/detail/core/namespaces.hpp>
#include <kvilt/detail/env/os/compiler.hpp>

#include <mutex>

// The field may be read or written only while `mutex` is held.
#define KVILT_GUARDED_BY(mutex) KVILT_THREAD_ANNOTATION(guarded_by(mutex))
// The caller must hold these locks.
#define KVILT_REQUIRES(...) KVILT_THREAD_ANNOTATION(requires_capability(__VA_ARGS__))
// The caller must not hold these locks, because the function acquires them.
#define KVILT_EXCLUDES(...) KVILT_THREAD_ANNOTATION(locks_excluded(__VA_ARGS__))
// Marks a function whose result holds these locks. The analysis assumes that they stay held until the calling function
// returns, so the caller must keep the result that long. Use this for a container of locks, which the analysis cannot
// follow.
#define KVILT_RETURNS_HOLDING(...) KVILT_THREAD_ANNOTATION(assert_capability(__VA_ARGS__))
// The function returns this lock, so the analysis treats a call to it as another spelling of the lock.
#define KVILT_RETURNS_LOCK(lock) KVILT_THREAD_ANNOTATION(lock_returned(lock))
// Turns the analysis off for one function or lambda. A comment must explain why the code is safe.
#define KVILT_UNCHECKED KVILT_THREAD_ANNOTATION(no_thread_safety_analysis)

namespace kvilt::inline KVILT_ABI::detail {

// Stands for every mutex that serves one purpose, such as the writer locks of all engines.
struct KVILT_THREAD_ANNOTATION(capability("mutex")) LockRole {};

#ifdef KVILT_THREAD_ANALYSIS

template <class Mutex>
class KVILT_THREAD_ANNOTATION(capability("mutex")) CheckedMutex : public Mutex {};

// An annotated std::lock_guard.
template <class Mutex>
class KVILT_THREAD_ANNOTATION(scoped_lockable) MutexLock {
public:
    explicit MutexLock(Mutex& mutex) KVILT_THREAD_ANNOTATION(acquire_capability(mutex)) : guard_(mutex) {}
    ~MutexLock() KVILT_THREAD_ANNOTATION(release_capability()) {}

private:
    std::lock_guard<Mutex> guard_;
};

// An annotated std::unique_lock, for use with a condition variable or for unlocking early.
template <class Mutex>
class KVILT_THREAD_ANNOTATION(scoped_lockable) UniqueLock : public std::unique_lock<Mutex> {
public:
    explicit UniqueLock(CheckedMutex<Mutex>& mutex) KVILT_THREAD_ANNOTATION(acquire_capability(mutex))
        : std::unique_lock<Mutex>(mutex) {}
    ~UniqueLock() KVILT_THREAD_ANNOTATION(release_capability()) {}

    void lock() KVILT_THREAD_ANNOTATION(acquire_capability()) { std::unique_lock<Mutex>::lock(); }
    void unlock() KVILT_THREAD_ANNOTATION(release_capability()) { std::unique_lock<Mutex>::unlock(); }
};

// A mutex that annotations refer to by the LockRole that `Role::role()` names. Lock it with MutexLock or UniqueLock.
template <class Mutex, class Role>
class RoleMutex : public Mutex {};

template <class Mutex, class Role>
class KVILT_THREAD_ANNOTATION(scoped_lockable) MutexLock<RoleMutex<Mutex, Role>> {
public:
    explicit MutexLock(Mutex& mutex) KVILT_THREAD_ANNOTATION(acquire_capability(Role::role())) : guard_(mutex) {}
    ~MutexLock() KVILT_THREAD_ANNOTATION(release_capability()) {}

private:
    std::lock_guard<Mutex> guard_;
};

template <class Mutex, class Role>
class KVILT_THREAD_ANNOTATION(scoped_lockable) UniqueLock<RoleMutex<Mutex, Role>> : public std::unique_lock<Mutex> {
public:
    explicit UniqueLock(Mutex& mutex) KVILT_THREAD_ANNOTATION(acquire_capability(Role::role()))
        : std::unique_lock<Mutex>(mutex) {}
    UniqueLock(Mutex& mutex, std::defer_lock_t defer) KVILT_THREAD_ANNOTATION(locks_excluded(Role::role()))
        : std::unique_lock<Mutex>(mutex, defer) {}
    // The analysis does not see the call that locked the mutex, so it treats this constructor as the acquisition.
    UniqueLock(Mutex& mutex, std::adopt_lock_t adopt) KVILT_THREAD_ANNOTATION(acquire_capability(Role::role()))
        : std::unique_lock<Mutex>(mutex, adopt) {}
    ~UniqueLock() KVILT_THREAD_ANNOTATION(release_capability()) {}

    void lock() KVILT_THREAD_ANNOTATION(acquire_capability()) { std::unique_lock<Mutex>::lock(); }
    bool try_lock() KVILT_THREAD_ANNOTATION(try_acquire_capability(true)) {
        return std::unique_lock<Mutex>::try_lock();
    }
    void unlock() KVILT_THREAD_ANNOTATION(release_capability()) { std::unique_lock<Mutex>::unlock(); }
};

template <class Mutex, class Role, class... Tag>
UniqueLock(RoleMutex<Mutex, Role>&, Tag...) -> UniqueLock<RoleMutex<Mutex, Role>>;

#else

template <class Mutex>
using CheckedMutex = Mutex;
template <class Mutex, class>
using RoleMutex = Mutex;
template <class Mutex>
using MutexLock = std::lock_guard<Mutex>;
template <class Mutex>
using UniqueLock = std::unique_lock<Mutex>;

#endif

} // namespace kvilt::inline KVILT_ABI::detail
