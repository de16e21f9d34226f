// The state that all copies of kvilt in a process share.
// docs/decisions/0082-assume-nothing-about-the-process-that-hosts-a-store.md
//
// The executable and each shared library (a "module") may have its own copy of every static and thread_local variable,
// depending on symbol visibility and on the flags of dlopen(). State that must be unique therefore belongs in a store
// or, failing that, in Process or ThreadState. Modules agree on those two without the help of symbols:
//
//   1. Each module has a Beacon, which any other module can locate; see first_copy.hpp.
//   2. All modules use the state of the first one whose beacon has the same signature as their own.
//      Different builds of kvilt, which cannot share a store anyway, therefore stay apart.
//   3. That choice never changes, because a module that contains kvilt is never unloaded. This also keeps valid the
//      vtables, deleters and string literals that it leaves in a store.
//   4. The state needs no constructor and has no destructor, so it is usable before and after main().
//   5. No reference to a ThreadState is kept across a user's callback, which may resume on another thread.
#pragma once

#include <kvilt/detail/core/platform.hpp>
#include <kvilt/detail/core/process/spin_lock.hpp>
#include <kvilt/detail/env/os/keep_loaded.hpp>
#include <kvilt/version.hpp>

#include <atomic>
#include <cstddef>
#include <cstdint>

namespace kvilt::inline KVILT_ABI::detail::ring {
class ClientRequest;
} // namespace kvilt::inline KVILT_ABI::detail::ring

namespace kvilt::inline KVILT_ABI::detail {

class NoWait;
class SyncObserver;
struct DeferredHook;

// The entries of active CallScopes; see call_scope.hpp.
struct alignas(64) ScopeBlock {
    struct Entry {
        std::atomic<std::uint64_t> owner{0}; // the thread and the kind of scope, or 0
        std::atomic<const void*> subject{nullptr};
        std::atomic<std::uintptr_t> frame{0}; // this field and the next two belong to RunningTransaction
        std::atomic<bool> refused{false};
        std::atomic<bool> interleaved{false};
    };
    std::atomic<std::uint32_t> used{0}; // one bit per entry
    std::atomic<ScopeBlock*> next{nullptr};
    Entry entries[32]{};
};

struct Process {
    struct alignas(64) Watch {
        std::atomic<std::uint64_t> word{0};
    };
    static constexpr int watch_bits = 8;

    static Process& current() noexcept;

    std::uint32_t forks = 0;     // see fork_guard.hpp; changes only in a new child, which has one thread
    bool inherited_grpc = false; // see etcd::RpcLibrary; changes like `forks`
    // Held while an object is created on first use.
    alignas(64) SpinLock creating{};
    void* directory_locks = nullptr;                  // see PosixDirectoryLock
    std::atomic<const void*> error_category{nullptr}; // see make_error_code()
    alignas(void*) std::byte error_category_storage[2 * sizeof(void*)]{};
    std::atomic<std::int64_t> expired_leases{0};      // see WorkTimer
    std::atomic<std::uint64_t> kept_descriptors{0};   // see PosixFile::keep_open()
    std::atomic<std::uint64_t> last_thread_id{0};     // see ThreadState
    std::atomic<std::uint64_t> thread_numbers[256]{}; // see ThreadNumber
    ScopeBlock scopes[128]{};                         // threads are assigned to these in turn
    Watch watches[1 << watch_bits]{};                 // see AccessFlag
};

struct ThreadState {
    // Out of line and opaque, because compilers assume that a function stays on one thread, and would otherwise reuse
    // the result after a fiber has moved.
    [[KVILT_NOINLINE]] static ThreadState& current() noexcept {
        static constinit thread_local ThreadState* found = nullptr;
        KVILT_SIDE_EFFECT();
        return found != nullptr ? *found : find(found);
    }

    std::uint64_t id = 0; // starts at 1, and is never reused
    ScopeBlock* scopes = nullptr;
    NoWait* no_wait = nullptr;
    SyncObserver* sync_observer = nullptr;
    ring::ClientRequest* client_request = nullptr;
    DeferredHook* deferred_hooks = nullptr; // see HookDeferral
    unsigned hook_deferring_locks = 0;
    bool turned_away = false;     // see WriteGate
    bool scans_briefly = false;   // see BriefScan
    bool blocks_signals = false;  // see within_file_size_limit()
    std::uint8_t reserve_use = 0; // see ReserveScope

private:
    [[KVILT_COLD]] KVILT_DECL static ThreadState& find(ThreadState*& found) noexcept;
};

struct Beacon {
    std::uint64_t signature[3];
    Process* process;
    ThreadState& (*thread)() noexcept;
};

// Returns the first beacon in the process with the same signature as the calling module's two.
[[KVILT_COLD]] KVILT_DECL const Beacon& find_first_beacon(const Beacon& constant, const Beacon& in_thread) noexcept;

// The copies that belong to this executable or shared library.
struct [[KVILT_HIDDEN]] ThisModule {
    static const Beacon& first_beacon() noexcept {
        static constinit std::atomic<const Beacon*> first{nullptr};
        if (first.load() == nullptr) first.store(&find_first_beacon(initial_beacon, beacon));
        return *first.load();
    }
    static ThreadState& thread() noexcept {
        static constinit thread_local ThreadState state{};
        return state;
    }

    static constexpr std::uint64_t release =
        (KVILT_VERSION_MAJOR * 1000 + KVILT_VERSION_MINOR) * 1000 + KVILT_VERSION_PATCH;
    // Modules with the same value agree on the layout of kvilt's types. No macro of kvilt's own changes a layout.
    static constexpr std::uint64_t build = release * 8 + standard_library_abi;

    static inline constinit Process process{};
    static constexpr Beacon initial_beacon{{0x8f3a'd174'6c69'766b, 0x52c7'09be'e415'a69d, build}, &process, &thread};
    static inline constinit thread_local Beacon beacon = initial_beacon;

#ifdef KVILT_MAY_BE_SHARED_LIBRARY
    [[KVILT_USED]] static inline const bool stays_loaded = os::keep_loaded(&process); // invariant 3
#endif
};

inline Process& Process::current() noexcept { return *ThisModule::first_beacon().process; }

} // namespace kvilt::inline KVILT_ABI::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/core/process/process.ipp>
#endif
