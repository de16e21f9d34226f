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

namespace kvilt::detail {

enum class ScopeKind : std::uint8_t { callback, transaction, transact_function, hook, hook_deferral };

class ScopeEntry {
public:
    // Throws std::bad_alloc if more than 32 scopes are active and no further block can be allocated.
    [[gnu::noinline]] ScopeEntry(ScopeKind kind, const void* subject) {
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

    // A cheap test that rules out exists() most of the time.
    static bool may_exist() noexcept {
        const ScopeBlock& first = *ThreadState::current().scopes;
        return first.used.load(std::memory_order_relaxed) != 0 || first.next.load(std::memory_order_relaxed) != nullptr;
    }

    [[gnu::noinline]] static bool exists(ScopeKind kind, const void* subject) noexcept {
        const ThreadState& thread = ThreadState::current();
        for (const ScopeBlock* block = thread.scopes; block != nullptr; block = block->next.load())
            for (std::uint32_t used = block->used.load(std::memory_order_relaxed); used != 0; used &= used - 1) {
                const ScopeBlock::Entry& entry = block->entries[std::countr_zero(used)];
                if (entry.subject.load(std::memory_order_acquire) == subject &&
                    entry.owner.load(std::memory_order_relaxed) == owner_of(thread, kind))
                    return true;
            }
        return false;
    }

private:
    static std::uint64_t owner_of(const ThreadState& thread, ScopeKind kind) noexcept {
        return thread.id << 8 | static_cast<std::uint8_t>(kind);
    }

    bool claim() noexcept {
        for (std::uint32_t used = block_->used.load(std::memory_order_relaxed); ~used != 0;) {
            index_ = std::countr_one(used);
            if (block_->used.compare_exchange_weak(used, used | 1U << index_, std::memory_order_acquire)) return true;
        }
        return false;
    }

    [[gnu::cold]] ScopeBlock* next_block() const {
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
class CallScope : ScopeEntry {
public:
    explicit CallScope(const void* subject) : ScopeEntry(kind, subject) {}

    // Whether the calling thread has such a scope.
    static bool exists_for(const void* subject) noexcept { return may_exist() && exists(kind, subject); }
};

} // namespace kvilt::detail
