// Support for the .on_event option of monitored stores: see <kvilt/monitoring.hpp>.
#pragma once

#include <kvilt/detail/core/exceptions.hpp>

#include <memory>
#include <type_traits>
#include <utility>

namespace kvilt::detail {

// An empty placeholder for the hook of an unmonitored store.
struct NoHook {
    NoHook() = default;
    template <class Hook>
    constexpr NoHook(const Hook&) { // NOLINT: implicit, to accept any hook
        static_assert(std::is_void_v<Hook>,
                      "kvilt: this store does not report events. Include <kvilt/monitoring.hpp> and add the hook's "
                      "type to the store's type, as in kvilt::Monitored<Store, Hook>.");
    }
};

// The hook type of a store with this memtable policy.
template <class MemTable>
struct EventHookOf {
    using type = NoHook;
};
template <class MemTable>
    requires requires { typename MemTable::EventHook; }
struct EventHookOf<MemTable> {
    using type = typename MemTable::EventHook;
};

// Defers event hooks on this thread while it exists. A hook may call the store, so it must not run while its thread
// holds a library lock or is inside a transaction. The outermost deferral delivers the queued events when it ends.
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

    // Calls deliver(monitor) when the outermost deferral ends, unless another thread has closed the store by then. If
    // allocation fails, the events stay queued until the monitor's next delivery.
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

    // A hook may itself start and end deferrals, so each entry is unlinked before its hook runs.
    [[gnu::cold, gnu::noinline]] static void deliver_all() noexcept {
        while (first_ != nullptr) {
            const std::unique_ptr<Deferred> one(std::exchange(first_, first_->next));
            if (const std::shared_ptr<void> monitor = one->monitor.lock()) one->deliver(monitor.get());
        }
    }

    static inline constinit thread_local unsigned depth_ = 0;
    // Owns the list. It is a raw pointer because kvilt's thread_local objects must not have destructors (see
    // PerThread).
    static inline constinit thread_local Deferred* first_ = nullptr;
};

// Use this for any mutex that is held while calling a store's backend, because backends call event hooks.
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
