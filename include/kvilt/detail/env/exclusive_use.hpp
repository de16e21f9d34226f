// Stops a debug build when two threads are inside a threads::One store at the same time.
// docs/decisions/0065-durations-and-the-thread-check.md
//
// Each operation of an engine, a router or a ring begins with enter(). Front ends, collections and transactions reach
// the data only through these operations, so they need no check of their own.
//
// Invariants:
// 1. A thread owns the store from its outermost enter() until that scope ends. Between calls nobody owns it, so a store
//    may be handed to another thread, and nested calls from a callback find their own thread as the owner.
// 2. NDEBUG removes all code but no data member, so files that are compiled with and without it can share a store.
// 3. A Scope is always a local variable, and its constructor and destructor are always inlined. Otherwise the linker
//    could pair the constructor of a debug file with the destructor of a release file, and leave the store owned.
// 4. All accesses are relaxed. The check must not synchronize the threads, or it would hide the race from TSan.
// 5. No scope spans a callback that may close the store, because its destructor would then write to freed memory.
#pragma once

#include <kvilt/core/threads.hpp>

#include <atomic>
#include <cerrno>
#include <cstdio>
#include <cstdlib>

namespace kvilt::detail {

// The primary template serves threads::Many, and checks nothing.
template <bool many>
class ExclusiveUseOf {
public:
    struct Scope {
        [[gnu::always_inline]] ~Scope() {} // not trivial, so that compilers do not call the variable unused
    };

    [[gnu::always_inline]] static Scope enter() noexcept { return {}; }
    [[gnu::always_inline]] static void share_with(ExclusiveUseOf&) noexcept {}
};

template <>
class ExclusiveUseOf<false> {
    using Owner = std::atomic<const void*>;

public:
    class [[nodiscard]] Scope {
    public:
        [[gnu::always_inline]] explicit Scope([[maybe_unused]] Owner& owner) noexcept {
#ifndef NDEBUG
            acquired_ = acquire(owner);
#endif
        }
        Scope(const Scope&) = delete;
        Scope& operator=(const Scope&) = delete;
        [[gnu::always_inline]] ~Scope() {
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

    [[gnu::always_inline]] Scope enter() const noexcept { return Scope(*owner_); }

    // From now on, entering this part of a store counts as entering `whole`, which must outlive it.
    void share_with(ExclusiveUseOf& whole) noexcept { owner_ = whole.owner_; }

private:
    // Returns null if this thread is the owner already.
    static Owner* acquire(Owner& owner) noexcept {
        // Unlike a thread_local variable of this header, errno has one address per thread in all shared libraries.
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

} // namespace kvilt::detail
