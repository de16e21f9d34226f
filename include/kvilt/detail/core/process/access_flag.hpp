// One comparison that rules out every reason to refuse a call on a store with transactions.
//
// The flag points to one of the words in Process::watches, which is chosen by the store's identity. A Database and the
// store that it wraps therefore share a word, and so, occasionally, do unrelated stores.
//
//   1. The low half of the word is the ThisModule::build of the module that opened the store.
//   2. The high half counts the running transact() callbacks and migrations, and the forks since the word's first use.
//      A closed flag points to a constant whose high half is not 0.
//   3. A flag that is not clear proves nothing. It only sends the caller to the exact checks.
//   4. Every release must keep invariant 1, and the positions of the flag in BackendOwner and Lifetime, and of the
//      lifetime in BackendRef. That is how it recognizes the stores and collections of other releases.
#pragma once

#include <kvilt/detail/core/process/process.hpp>

namespace kvilt::inline KVILT_ABI::detail {

class AccessFlag {
public:
    using Word = std::atomic<std::uint64_t>;
    static constexpr std::uint64_t one_reason = std::uint64_t{1} << 32;

    static Word& word_of(const void* store) noexcept {
        const std::uint64_t hash = reinterpret_cast<std::uintptr_t>(store) * 0x9e37'79b9'7f4a'7c15;
        Word& word = Process::current().watches[hash >> (64 - Process::watch_bits)].word;
        if (std::uint64_t unused = 0; word.load(std::memory_order_relaxed) == unused)
            word.compare_exchange_strong(unused, ThisModule::build);
        return word;
    }

    static void count_fork(Process& child) noexcept {
        for (Process::Watch& watch : child.watches)
            if (watch.word.load() != 0) watch.word += one_reason;
    }

    void open(const void* store) noexcept { word_.store(&word_of(store), std::memory_order_relaxed); }
    void close() noexcept { word_.store(&closed, std::memory_order_relaxed); }
    void take_over(AccessFlag& other) noexcept { word_ = other.word_.exchange(&closed); }

    [[KVILT_ALWAYS_INLINE]] bool is_clear() const noexcept { return load() == ThisModule::build; }
    bool is_of_this_build() const noexcept { return load() % one_reason == ThisModule::build; }

private:
    [[KVILT_HIDDEN]] static constexpr Word closed{ThisModule::build + one_reason};

    [[KVILT_ALWAYS_INLINE]] std::uint64_t load() const noexcept {
        return word_.load(std::memory_order_relaxed)->load(std::memory_order_relaxed);
    }

    std::atomic<const Word*> word_{&closed};
};

} // namespace kvilt::inline KVILT_ABI::detail
