// The ghost queue of a cache: an approximate record of the keys that it evicted most recently.
#pragma once

#include <kvilt/core/threads.hpp>
#include <kvilt/detail/core/prefetch.hpp>

#include <cstdint>
#include <memory>

namespace kvilt::inline KVILT_ABI::memtable::detail {

// A table of words, each of which is a FIFO queue of four 16-bit fingerprints. It takes two bytes per key and mistakes
// at most one unknown key in 16,000 for a known one. Any thread may call bytes(); the rest is for the writer.
template <ThreadsTag Threads>
class GhostKeys {
public:
    // Sizes the table for about `keys` keys. A resize forgets all keys, so small deviations are ignored. Throws
    // std::bad_alloc.
    void resize(std::size_t keys) {
        const std::size_t wanted = words_for(keys);
        const std::size_t words = word_count_.load(std::memory_order_relaxed);
        if (wanted <= words + words / 4 && words <= wanted + wanted / 2) return;
        word_count_.store(0, std::memory_order_relaxed);
        words_.reset(); // first, so that the two tables never exist together
        words_ = std::make_unique<std::uint64_t[]>(wanted);
        word_count_.store(wanted, std::memory_order_relaxed);
    }

    // Removes the key and returns true if it is in the table. Otherwise adds it. Requires a prior resize().
    bool remove_or_add(std::uint64_t hash) noexcept {
        std::uint64_t& word = words_[index_of(hash)];
        const std::uint64_t fingerprint = hash >> 48 != 0 ? hash >> 48 : 1; // 0 is an empty place
        for (unsigned shift = 0; shift < 64; shift += 16) {
            if ((word >> shift & 0xffff) != fingerprint) continue;
            const std::uint64_t newer = (std::uint64_t{1} << shift) - 1;
            word = (word & newer) | (word >> 16 & ~newer);
            return true;
        }
        word = word << 16 | fingerprint;
        return false;
    }

    void prefetch(std::uint64_t hash) const noexcept { prefetch_line(words_.get() + index_of(hash)); }

    std::size_t bytes() const noexcept { return word_count_.load(std::memory_order_relaxed) * sizeof(std::uint64_t); }
    static std::size_t bytes_for(std::size_t keys) noexcept { return words_for(keys) * sizeof(std::uint64_t); }

private:
    static std::size_t words_for(std::size_t keys) noexcept { return keys / 4 + 1; }
    std::size_t index_of(std::uint64_t hash) const noexcept {
        return (hash & 0xffff'ffff) * word_count_.load(std::memory_order_relaxed) >> 32;
    }

    std::unique_ptr<std::uint64_t[]> words_{};
    typename Threads::template Atomic<std::size_t> word_count_{0};
};

} // namespace kvilt::inline KVILT_ABI::memtable::detail
