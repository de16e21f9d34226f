// The option .on_event, which only a store with a monitor has: see <kvilt/monitoring.hpp>.
#pragma once

#include <type_traits>
#include <utility>

namespace kvilt {

// Stands for the hook of a store that has none. It takes no space.
struct NoHook {
    NoHook() = default;
    template <class Hook>
    constexpr NoHook(const Hook&) { // NOLINT: it must take any hook
        static_assert(std::is_void_v<Hook>,
                      "kvilt: this store does not report events. Include <kvilt/monitoring.hpp> and name the type of "
                      "the hook in the type of the store: kvilt::Monitored<Store, Hook>.");
    }
};

// The type of the hook of a store with this memtable policy.
template <class MemTable>
struct EventHookOf {
    using type = NoHook;
};
template <class MemTable>
    requires requires { typename MemTable::EventHook; }
struct EventHookOf<MemTable> {
    using type = typename MemTable::EventHook;
};

namespace detail {

// While one exists, its thread calls no event hook. The hook may use the store, so it must not run while its thread
// holds a lock of the library or is inside a transaction. The last one to end delivers the events that had to wait.
class HookDeferral {
public:
    using Deliver = void (*)(void* monitor) noexcept;

    HookDeferral() noexcept { begin(); }
    HookDeferral(const HookDeferral&) = delete;
    HookDeferral& operator=(const HookDeferral&) = delete;
    ~HookDeferral() { end(); }

    static void begin() noexcept { ++depth_; }
    static void end() noexcept {
        if (--depth_ == 0 && monitor_ != nullptr) deliver_(std::exchange(monitor_, nullptr));
    }

    // Returns whether the delivery must wait. Only the last monitor is remembered; the events of another one stay
    // queued until its next delivery.
    static bool defers(void* monitor, Deliver deliver) noexcept {
        if (depth_ == 0) return false;
        monitor_ = monitor;
        deliver_ = deliver;
        return true;
    }

    // For a monitor that is about to be destroyed.
    static void forget(const void* monitor) noexcept {
        if (monitor_ == monitor) monitor_ = nullptr;
    }

private:
    static inline constinit thread_local unsigned depth_ = 0;
    static inline constinit thread_local void* monitor_ = nullptr;
    static inline constinit thread_local Deliver deliver_ = nullptr;
};

// The type of every mutex whose holder calls a store's node, which is where hooks are called.
template <class Mutex>
class HookDeferringMutex {
public:
    void lock() {
        mutex_.lock();
        HookDeferral::begin();
    }
    bool try_lock() {
        if (!mutex_.try_lock()) return false;
        HookDeferral::begin();
        return true;
    }
    void unlock() noexcept {
        mutex_.unlock();
        HookDeferral::end();
    }

private:
    Mutex mutex_{};
};

} // namespace detail

} // namespace kvilt
