// A per-thread object that lives until the very end of its thread.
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

// The object is created on first use. It is destroyed after all thread_local objects, because their destructors may
// still read from a store. The main thread's object is never destroyed, because static destructors may use it.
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

    // Whether the calling thread's object has been created.
    static bool exists() noexcept { return pointer() != nullptr; }

private:
    [[gnu::always_inline]] static T*& pointer() noexcept {
        static constinit thread_local T* own = nullptr;
        return own;
    }

    // A pthread key is used because its destructor runs after those of all thread_local objects. It also runs again if
    // the per-thread object is recreated during thread exit.
    struct Key {
        Key() {
            if (::pthread_key_create(&value, destroy) != 0) detail::throw_bad_alloc();
            keep_library_loaded();
        }
        pthread_key_t value{};
    };

    // Prevents dlclose() from unloading the shared library that contains destroy(), which threads call on exit. A
    // thread_local with a destructor would keep the library loaded too, but glibc aborts if it runs out of memory while
    // registering such a destructor. For that reason, none of kvilt's thread_local objects has a destructor.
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
