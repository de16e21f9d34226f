// A per-thread object that lives until the very end of its thread.
#pragma once

#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/core/process/process.hpp>

#include <memory>
#include <new>
#include <pthread.h>
#include <utility>

namespace kvilt::detail {

// The object is created on first use. It is destroyed after all thread_local objects, because their destructors may
// still read from a store. The main thread's object is never destroyed, because static destructors may use it. Each
// shared library may have its own object.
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
    [[gnu::always_inline]] static T*& pointer() noexcept {
        static constinit thread_local T* own = nullptr;
        return own;
    }

    // A pthread key is used because its destructor runs after those of all thread_local objects. It also runs again if
    // the per-thread object is recreated during thread exit. A thread_local with a destructor is no alternative,
    // because glibc aborts if it runs out of memory while registering one. The library that contains destroy() is never
    // unloaded; see process.hpp.
    struct Key {
        Key() {
            if (::pthread_key_create(&value, destroy) != 0) detail::throw_bad_alloc();
        }
        pthread_key_t value{};
    };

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
