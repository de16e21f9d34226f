// A per-thread object that lives until the very end of its thread.
#pragma once

#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/core/process/process.hpp>
#include <kvilt/detail/env/os/thread_exit.hpp>

#include <memory>
#include <new>

namespace kvilt::inline KVILT_ABI::detail {

// The object is created on first use. It is destroyed after all thread_local objects, because their destructors may
// still read from a store. The main thread's object is never destroyed, because static destructors may use it. Each
// shared library may have its own object. On Windows, the destructor runs on another thread.
template <class T>
class PerThread {
public:
    // Returns the calling thread's object. Throws std::bad_alloc, or any exception from T's constructor.
    static T& current() {
        T*& own = pointer();
        if (own == nullptr) [[unlikely]]
            make(own);
        return *own;
    }

    static T* if_created() noexcept { return pointer(); }

private:
    friend os::ThreadExit<T, PerThread>;

    [[KVILT_ALWAYS_INLINE]] static T*& pointer() noexcept {
        static constinit thread_local T* own = nullptr;
        return own;
    }

    static void make(T*& own) {
        auto made = std::make_unique<T>();
        own = made.get();
        if (os::ThreadExit<T, PerThread>::delete_at_exit(own)) return static_cast<void>(made.release());
        own = nullptr;
        detail::throw_bad_alloc();
    }
};

} // namespace kvilt::inline KVILT_ABI::detail
