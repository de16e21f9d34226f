// Aborts a debug build if two threads use a threads::One store at the same time.
// docs/decisions/0065-use-saturating-durations.md
//
// Every operation of an engine, router or ring starts with enter(). Front ends, collections and transactions reach the
// data only through those operations, so they need no check of their own.
//
// Invariants:
//   1. A thread owns the store from its outermost enter() until that scope ends. Between calls the store has no owner,
//      so it may be handed to another thread. A nested call from a callback finds its own thread as the owner.
//   2. NDEBUG removes all code but no data members, so translation units compiled with and without it can share a
//      store.
//   3. A Scope is always a local variable, and its constructor and destructor are always inlined. Otherwise the linker
//      could pair a debug constructor with a release destructor, and the store would stay owned.
//   4. All accesses are relaxed. If the check synchronized the threads, it would hide the race from TSan.
//   5. No scope spans a callback that may close the store, because its destructor would then write to freed memory.
#pragma once

#include <kvilt/core/threads.hpp>

#include <atomic>
#include <cerrno>
#include <cstdio>
#include <cstdlib>

namespace kvilt::inline KVILT_ABI::detail {

// The primary template is for threads::Many and checks nothing.
template <bool many>
class ExclusiveUseOf {
public:
    struct Scope {
        [[KVILT_ALWAYS_INLINE]] ~Scope() {} // non-trivial, to avoid unused-variable warnings
    };

    [[KVILT_ALWAYS_INLINE]] static Scope enter() noexcept { return {}; }
    [[KVILT_ALWAYS_INLINE]] static void share_with(ExclusiveUseOf&) noexcept {}
};

template <>
class ExclusiveUseOf<false> {
    using Owner = std::atomic<const void*>;

public:
    class [[nodiscard]] Scope {
    public:
        [[KVILT_ALWAYS_INLINE]] explicit Scope([[maybe_unused]] Owner& owner) noexcept {
#ifndef NDEBUG
            acquired_ = acquire(owner);
#endif
        }
        Scope(const Scope&) = delete;
        Scope& operator=(const Scope&) = delete;
        [[KVILT_ALWAYS_INLINE]] ~Scope() {
#ifndef NDEBUG
            if (acquired_ != nullptr) release(*acquired_);
#endif
        }

    private:
        [[maybe_unused]] Owner* acquired_ = nullptr; // null in a nested scope
    };

    ExclusiveUseOf() = default;
    ExclusiveUseOf(const ExclusiveUseOf&) = delete;
    ExclusiveUseOf& operator=(const ExclusiveUseOf&) = delete;

    [[KVILT_ALWAYS_INLINE]] Scope enter() const noexcept { return Scope(*owner_); }

    // Makes entering this part of a store count as entering `whole`, which must outlive it.
    void share_with(ExclusiveUseOf& whole) noexcept { owner_ = whole.owner_; }

private:
    // Returns null if this thread is already the owner.
    static Owner* acquire(Owner& owner) noexcept {
        // Identify the thread by the address of errno, which is the same in every shared library. A thread_local
        // defined in this header could have a different address in each.
        const void* const thread = &errno;
        const void* const previous = owner.exchange(thread, std::memory_order_relaxed);
        if (previous == nullptr) return &owner;
        if (previous == thread) return nullptr;
        std::fputs("kvilt: two threads are using one store at the same time, but its memtable has the tag "
                   "threads::One. Use threads::Many, as in memtable::Art<threads::Many>, or lock around every call.\n",
                   stderr);
        std::abort();
    }
    static void release(Owner& owner) noexcept { owner.store(nullptr, std::memory_order_relaxed); }

    Owner own_{nullptr};
    Owner* owner_ = &own_;
};

template <ThreadsTag Threads>
using ExclusiveUse = ExclusiveUseOf<Threads::many>;

} // namespace kvilt::inline KVILT_ABI::detail
