// Records that a thread is inside a call that runs a user's callback.
//
// The callback may be on a fiber, which can yield to other fibers, resume on another thread, or never resume.
//
//   1. A scope's entry is in memory that is never freed, rather than on its stack or in its thread's storage. Scopes
//      may therefore end in any order and on any thread.
//   2. A scope counts for the thread on which it began, whichever fiber that thread is running.
//   3. An entry belongs to the scope that set its bit. Only a thread itself writes its id into an entry, and the id is
//      cleared before the bit, so a thread never takes another thread's entry for its own.
#pragma once

#include <kvilt/detail/core/process/process.hpp>

#include <bit>

namespace kvilt::inline KVILT_ABI::detail {

enum class ScopeKind : std::uint8_t { callback, transaction, transact_function, hook, hook_deferral };

class ScopeEntry {
public:
    // Throws std::bad_alloc if more than 31 scopes are active and no further block can be allocated.
    [[KVILT_NOINLINE]] ScopeEntry(ScopeKind kind, const void* subject) {
        const ThreadState& thread = ThreadState::current();
        for (block_ = thread.scopes; !claim();) block_ = next_block();
        block_->entries[index_].subject.store(subject, std::memory_order_release);
        block_->entries[index_].owner.store(owner_of(thread, kind), std::memory_order_relaxed);
    }
    ScopeEntry(const ScopeEntry&) = delete;
    ScopeEntry& operator=(const ScopeEntry&) = delete;
    ~ScopeEntry() {
        block_->entries[index_].owner.store(0, std::memory_order_relaxed);
        block_->used.fetch_sub(1U << index_, std::memory_order_release);
    }

    // A cheap test that rules out exists() by returning 0. Out of line for the same reason as ThreadState::current().
    [[KVILT_NOINLINE]] static std::uint32_t may_exist() noexcept {
        KVILT_SIDE_EFFECT();
        return first_used_->load(std::memory_order_relaxed);
    }

    [[KVILT_NOINLINE]] static bool exists(ScopeKind kind, const void* subject) noexcept {
        return any_of(kind, subject, [](const Entry&) { return true; });
    }

    // Whether this thread has a scope of any kind.
    static bool any_exists() noexcept {
        const ThreadState& thread = ThreadState::current();
        for (const ScopeBlock* block = thread.scopes; block != nullptr; block = block->next.load())
            for (const Entry& entry : block->entries)
                if (entry.owner.load(std::memory_order_relaxed) >> 8 == thread.id) return true;
        return false;
    }

protected:
    using Entry = ScopeBlock::Entry;

    Entry& own_entry() const noexcept { return block_->entries[index_]; }

    // Calls matches(Entry&) for this thread's scopes of that kind and subject, until it returns true.
    template <class Matches>
    static bool any_of(ScopeKind kind, const void* subject, Matches matches) noexcept {
        const ThreadState& thread = ThreadState::current();
        first_used_ = &thread.scopes->used;
        for (ScopeBlock* block = thread.scopes; block != nullptr; block = block->next.load())
            for (std::uint32_t used = block->used.load(std::memory_order_relaxed); used != 0; used &= used - 1) {
                Entry& entry = block->entries[std::countr_zero(used)];
                if (entry.subject.load(std::memory_order_acquire) == subject &&
                    entry.owner.load(std::memory_order_relaxed) == owner_of(thread, kind) && matches(entry))
                    return true;
            }
        return false;
    }

private:
    static constexpr std::uint32_t has_next = 1U << 31; // stays set in a block that has overflowed; its entry is empty
    static constexpr std::atomic<std::uint32_t> unknown{1};
    static inline constinit thread_local auto first_used_ = &unknown; // of the thread's first block; set by any_of()

    static std::uint64_t owner_of(const ThreadState& thread, ScopeKind kind) noexcept {
        return thread.id << 8 | static_cast<std::uint8_t>(kind);
    }

    bool claim() noexcept {
        for (std::uint32_t used = block_->used.load(std::memory_order_relaxed); ~(used | has_next) != 0;) {
            index_ = std::countr_one(used);
            if (block_->used.compare_exchange_weak(used, used | 1U << index_, std::memory_order_acquire)) return true;
        }
        return false;
    }

    [[KVILT_COLD]] ScopeBlock* next_block() const {
        block_->used.fetch_or(has_next, std::memory_order_relaxed);
        ScopeBlock* next = block_->next.load();
        if (next != nullptr) return next;
        auto* const fresh = new ScopeBlock;
        if (block_->next.compare_exchange_strong(next, fresh)) return fresh;
        delete fresh;
        return next;
    }

    ScopeBlock* block_ = nullptr;
    int index_ = 0;
};

// `subject` is usually the address of a store's backend.
template <ScopeKind kind>
class CallScope : protected ScopeEntry {
public:
    explicit CallScope(const void* subject) : ScopeEntry(kind, subject) {}

    // Whether the calling thread has such a scope.
    static bool exists_for(const void* subject) noexcept { return may_exist() != 0 && exists(kind, subject); }
};

} // namespace kvilt::inline KVILT_ABI::detail
