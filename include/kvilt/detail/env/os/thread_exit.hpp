// Deletes an object after the thread that owns it has run all of its other code.
#pragma once

#include <kvilt/detail/env/os/target.hpp>
#include <kvilt/version.hpp>

#ifdef KVILT_WINDOWS
#include <kvilt/detail/env/os/scheduling.hpp>

#include <atomic>
#include <new>
#include <utility>
#else
#include <pthread.h>
#endif

namespace kvilt::inline KVILT_ABI::detail::os {

// `Slot::pointer()` returns a reference to a thread_local T*. delete_at_exit() takes that reference once it points to
// the object, and returns false if memory is short.
template <class T, class Slot>
class ThreadExit;

#ifdef KVILT_WINDOWS

// None of Windows' callbacks runs late enough and for threads only: those of fiber-local storage also run when a fiber
// is deleted, and MinGW frees thread_local storage before either kind. The object is therefore deleted by a later
// thread, which finds that the owner has ended.
template <class T, class Slot>
class ThreadExit {
public:
    static bool delete_at_exit(T*& own) noexcept {
        const win32::Handle thread = win32::OpenThread(win32::synchronize, 0, win32::GetCurrentThreadId());
        if (thread == nullptr) return false;
        auto* const entry = new (std::nothrow) Entry{own, thread, nullptr};
        if (entry == nullptr) return win32::CloseHandle(thread), false;
        while (is_locked_.exchange(true, std::memory_order_acquire)) yield();
        if (++count_ > next_sweep_) sweep();
        entry->next = std::exchange(entries_, entry);
        is_locked_.store(false, std::memory_order_release);
        return true;
    }

private:
    struct Entry {
        T* object;
        win32::Handle thread;
        Entry* next;
    };

    static void sweep() noexcept {
        for (Entry** link = &entries_; *link != nullptr;) {
            Entry* const entry = *link;
            if (win32::WaitForSingleObject(entry->thread, 0) != win32::wait_object_0) {
                link = &entry->next;
                continue;
            }
            *link = entry->next;
            --count_;
            win32::CloseHandle(entry->thread);
            delete entry->object;
            delete entry;
        }
        next_sweep_ = count_ + count_ / 8; // keeps the cost per thread constant
    }

    static inline constinit std::atomic<bool> is_locked_{false};
    static inline constinit Entry* entries_ = nullptr;
    static inline constinit std::size_t count_ = 0;
    static inline constinit std::size_t next_sweep_ = 0;
};

#else

// The destructor of a pthread key runs after those of all thread_local objects, and again if the object is recreated
// during thread exit. A thread_local with a destructor is no alternative, because glibc aborts if it runs out of memory
// while registering one. The library that contains destroy() is never unloaded.
template <class T, class Slot>
class ThreadExit {
public:
    static bool delete_at_exit(T*& own) noexcept {
        static const Key key;
#ifdef KVILT_MACOS // frees thread_local storage from an earlier key, so `own` will be gone
        return key.is_valid && ::pthread_setspecific(key.value, own) == 0;
#else              // the dynamic linker may pair this function with the slot of another library
        return key.is_valid && ::pthread_setspecific(key.value, static_cast<void*>(&own)) == 0;
#endif
    }

private:
    struct Key {
        pthread_key_t value{};
        bool is_valid = ::pthread_key_create(&value, destroy) == 0;
    };

    static void destroy(void* value) noexcept {
#ifdef KVILT_MACOS
        T* const object = static_cast<T*>(value);
        Slot::pointer() = nullptr;
#else
        T* const object = *static_cast<T**>(value);
        *static_cast<T**>(value) = nullptr;
#endif
        delete object;
    }
};

#endif

} // namespace kvilt::inline KVILT_ABI::detail::os
