// The option .on_event, which only a store with a monitor has: see <kvilt/monitoring.hpp>.
#pragma once

#include <kvilt/detail/core/exceptions.hpp>

#include <memory>
#include <type_traits>
#include <utility>

namespace kvilt::detail {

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
        if (--depth_ == 0 && first_ != nullptr) deliver_all();
    }

    static bool is_active() noexcept { return depth_ != 0; }

    // Calls deliver(monitor) when the last deferral ends, if the monitor still exists: another thread may close its
    // store before. Without memory for that, the events stay queued until the monitor's next delivery.
    static void defer(const std::weak_ptr<void>& monitor, Deliver deliver) noexcept {
        Deferred** last = &first_;
        for (; *last != nullptr; last = &(*last)->next)
            if (!(*last)->monitor.owner_before(monitor) && !monitor.owner_before((*last)->monitor)) return;
        KVILT_TRY_BLOCK { *last = new Deferred{monitor, deliver}; }
        KVILT_CATCH(const std::bad_alloc&) {}
    }

private:
    struct Deferred {
        std::weak_ptr<void> monitor;
        Deliver deliver;
        Deferred* next = nullptr;
    };

    // A hook may begin and end deferrals, so the list is consistent during each call.
    [[gnu::cold, gnu::noinline]] static void deliver_all() noexcept {
        while (first_ != nullptr) {
            const std::unique_ptr<Deferred> one(std::exchange(first_, first_->next));
            if (const std::shared_ptr<void> monitor = one->monitor.lock()) one->deliver(monitor.get());
        }
    }

    static inline constinit thread_local unsigned depth_ = 0;
    static inline constinit thread_local Deferred* first_ = nullptr; // owns the list: see PerThread on destructors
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

} // namespace kvilt::detail
