// One object for each thread, which lives until the very end of the thread.
#pragma once

#include <kvilt/detail/core/exceptions.hpp>

#include <memory>
#include <new>
#include <pthread.h>
#include <utility>

#if defined(__PIC__) && !defined(__PIE__)
#include <dlfcn.h>
#endif

namespace kvilt::detail {

// The object is created when its thread first asks for it. It is destroyed after all thread_local objects, because
// their destructors may still read a store. The object of the main thread is never destroyed, because destructors of
// static objects may use it.
template <class T>
class PerThread {
public:
    // Returns the object of the calling thread. Throws what the constructor of T throws, and std::bad_alloc.
    static T& current() {
        T*& own = pointer();
        if (own == nullptr) [[unlikely]]
            make(own);
        return *own;
    }

    // Whether current() has created the object of the calling thread.
    static bool exists() noexcept { return pointer() != nullptr; }

private:
    [[gnu::always_inline]] static T*& pointer() noexcept {
        static constinit thread_local T* own = nullptr;
        return own;
    }

    // The system runs the destructors of pthread keys after all others, and runs them again if they create new objects.
    struct Key {
        Key() {
            if (::pthread_key_create(&value, destroy) != 0) detail::throw_bad_alloc();
            keep_library_loaded();
        }
        pthread_key_t value{};
    };

    // Threads call destroy() when they end, so dlclose() must not unload a shared library that contains it. A
    // thread_local object with a destructor would also prevent that, but glibc aborts the process if it has no memory
    // to register the destructor. For that reason no thread_local object of kvilt has one.
    static void keep_library_loaded() noexcept {
#if defined(__PIC__) && !defined(__PIE__)
        Dl_info library{};
        if (::dladdr(reinterpret_cast<void*>(&destroy), &library) != 0)
            static_cast<void>(::dlopen(library.dli_fname, RTLD_LAZY | RTLD_NOLOAD | RTLD_NODELETE));
#endif
    }

    static void make(T*& own) {
        static const Key key;
        auto made = std::make_unique<T>();
        if (::pthread_setspecific(key.value, &own) != 0) detail::throw_bad_alloc();
        own = made.release();
    }
    static void destroy(void* place) noexcept {
        T*& own = *static_cast<T**>(place);
        delete std::exchange(own, nullptr);
    }
};

} // namespace kvilt::detail
