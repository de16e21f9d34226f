// Support for the .on_event option of monitored stores: see <kvilt/monitoring.hpp>.
#pragma once

#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/core/process/call_scope.hpp>

#include <memory>
#include <type_traits>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail {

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

// An empty placeholder for the option `metrics` of a store whose type decides whether it is monitored.
struct NoSwitch {
    NoSwitch() = default;
    template <class Bool>
    constexpr NoSwitch(const Bool&) { // NOLINT: implicit, to accept any value
        static_assert(std::is_void_v<Bool>,
                      "kvilt: only Database and DefaultStore have the option .metrics. For another store, include "
                      "<kvilt/monitoring.hpp> and declare it as kvilt::Monitored<Store>.");
    }
};

// Whether a store with this memtable policy has a monitor only if its options ask for one.
template <class MemTable>
concept OptionallyMonitored = requires { requires MemTable::EventHook::is_optional; };

// A monitor whose events wait for the end of a deferral. ThreadState owns a list of these.
struct DeferredHook {
    using Deliver = void (*)(void* monitor) noexcept;

    std::weak_ptr<void> monitor;
    Deliver deliver;
    DeferredHook* next = nullptr;
};

// Defers event hooks on this thread while it exists. A hook may call the store, so it must not run while its thread
// holds a library lock or is inside a transaction. The last deferral to end delivers the queued events. If it ends on
// another thread, they wait for the monitor's next delivery.
class HookDeferral {
    using Scope = CallScope<ScopeKind::hook_deferral>;

public:
    HookDeferral() : scope_(nullptr) {}

    // A cheaper deferral, which must end on the same thread.
    static void begin() noexcept { ++ThreadState::current().hook_deferring_locks; }
    static void end() noexcept {
        ThreadState& thread = ThreadState::current();
        if (--thread.hook_deferring_locks == 0 && thread.deferred_hooks != nullptr) deliver_all();
    }

    static bool is_active() noexcept {
        return ThreadState::current().hook_deferring_locks != 0 || Scope::exists_for(nullptr);
    }

    // Calls deliver(monitor) when the last deferral ends, unless another thread has closed the store by then. If
    // allocation fails, the events stay queued until the monitor's next delivery.
    static void defer(const std::weak_ptr<void>& monitor, DeferredHook::Deliver deliver) noexcept {
        DeferredHook** last = &ThreadState::current().deferred_hooks;
        for (; *last != nullptr; last = &(*last)->next)
            if (!(*last)->monitor.owner_before(monitor) && !monitor.owner_before((*last)->monitor)) return;
        KVILT_TRY_BLOCK { *last = new DeferredHook{monitor, deliver}; }
        KVILT_CATCH(const std::bad_alloc&) {}
    }

private:
    struct Delivery {
        ~Delivery() {
            if (ThreadState::current().deferred_hooks != nullptr) deliver_all();
        }
    };

    // A hook may itself start and end deferrals, so each entry is unlinked before its hook runs.
    [[KVILT_COLD, KVILT_NOINLINE]] static void deliver_all() noexcept {
        while (!is_active()) {
            DeferredHook*& first = ThreadState::current().deferred_hooks;
            if (first == nullptr) return;
            const std::unique_ptr<DeferredHook> one(std::exchange(first, first->next));
            if (const std::shared_ptr<void> monitor = one->monitor.lock()) one->deliver(monitor.get());
        }
    }

    Delivery delivery_{}; // destroyed after scope_
    Scope scope_;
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

} // namespace kvilt::inline KVILT_ABI::detail
