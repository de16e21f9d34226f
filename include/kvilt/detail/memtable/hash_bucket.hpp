// A small open-addressing hash table. The hash index is made of these buckets, and grows one bucket at a time.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/core/storage/record.hpp>
#include <kvilt/core/threads.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/core/prefetch.hpp>

#include <atomic>
#include <bit>

namespace kvilt::inline KVILT_ABI::memtable::detail {

// The contents of a slot, packed into one word. Bits 3 to 47 hold the record's address, bits 0 and 1 are the use count
// of a cache entry, bit 2 is the overflow bit (see HashBucket), and the top 16 bits are a tag taken from the key's
// hash. The top bits of the tag determine the key's home slot, so a bucket can grow without reading any keys.
class HashWord {
public:
    static constexpr unsigned uses_max = 3;

    HashWord() = default;
    explicit constexpr HashWord(std::uint64_t bits) noexcept : bits_(bits) {}
    HashWord(const LogRecord* record, std::uint64_t hash) noexcept
        : bits_(reinterpret_cast<std::uint64_t>(record) | (hash & tag_mask)) {}

    static constexpr HashWord deleted() noexcept { return HashWord(overflow_bit); }

    friend bool operator==(HashWord, HashWord) = default;

    bool empty() const noexcept { return bits_ == 0; }
    bool live() const noexcept { return (bits_ & address_mask) != 0; }
    bool tagged(std::uint64_t hash) const noexcept { return ((bits_ ^ hash) & tag_mask) == 0; }
    bool overflowed() const noexcept { return (bits_ & overflow_bit) != 0; }
    unsigned uses() const noexcept { return static_cast<unsigned>(bits_ & uses_max); }
    LogRecord* record() const noexcept { return reinterpret_cast<LogRecord*>(bits_ & address_mask); }

    HashWord with(const LogRecord* record) const noexcept {
        return HashWord((bits_ & ~address_mask) | reinterpret_cast<std::uint64_t>(record));
    }
    HashWord with_uses(unsigned uses) const noexcept { return HashWord((bits_ & ~std::uint64_t{uses_max}) | uses); }
    HashWord with_overflow(bool set) const noexcept {
        return HashWord((bits_ & ~overflow_bit) | (set ? overflow_bit : 0));
    }

    // Returns the slot, out of 2^slot_bits, at which probing for a key starts. Only 16 bits of the tag are available
    // for this, so records cluster in a bucket with more than 2^16 slots. Buckets grow that large only if many hashes
    // collide.
    static std::size_t home_slot(std::uint64_t hash, unsigned slot_bits) noexcept {
        return (hash >> 48 << slot_bits) >> 16;
    }
    std::uint64_t tag() const noexcept { return bits_ & tag_mask; }
    std::size_t home_slot(unsigned slot_bits) const noexcept { return home_slot(bits_, slot_bits); }

private:
    static constexpr std::uint64_t tag_mask = 0xffff'0000'0000'0000;
    static constexpr std::uint64_t overflow_bit = 4;
    static constexpr std::uint64_t address_mask = 0x0000'ffff'ffff'fff8;

    std::uint64_t bits_ = 0;
};

// The header of a bucket. It is followed by the slots, and then by the directory bits of each slot's hash, so that a
// split does not have to read any keys. Only the writer uses the counts and the directory bits.
//
// Probing is linear, and ends at the first slot whose overflow bit is clear (the "pass bit" of Amble and Knuth, 1974).
// Most probes for a new key therefore read one slot, and most erases leave no deleted slot behind.
//
// 1. An insert sets the overflow bit of every slot that it skips, before it publishes the key.
// 2. The bit is cleared only when the next slot becomes empty, which proves that no key lies beyond it.
// 3. A deleted slot has only its overflow bit set. An empty slot is zero.
//
// If `Filtered` is set, the bucket ends with a Bloom filter of four bits per slot. It is small enough to stay in the
// CPU cache when the slots do not, so most lookups of absent keys take no cache miss.
//
// 4. A key sets a single bit, which keeps the test cheap for keys that are present. Its tag chooses the bit, so a new
//    bucket's filter is built without reading any keys.
// 5. The bit is set before the key is published, and is never cleared. Erased keys cause false positives until the
//    bucket is next rebuilt.
template <ThreadsTag Threads, bool Filtered>
struct alignas(64) HashBucket {
    using Slot = typename Threads::template Atomic<HashWord>;
    using DirectoryBits = std::uint16_t; // the 16 bits of the hash that follow the tag
    using FilterWord = typename Threads::template Atomic<std::uint64_t>;

    std::uint32_t live = 0;
    std::uint32_t used = 0; // live and deleted slots
    const unsigned depth;   // the number of directory bits that all its keys share

    explicit HashBucket(unsigned shared_bits) : depth(shared_bits) {}
    Slot* slots() noexcept { return reinterpret_cast<Slot*>(this + 1); }
    DirectoryBits* directory_bits(unsigned slot_bits) noexcept {
        return reinterpret_cast<DirectoryBits*>(slots() + (std::size_t{1} << slot_bits));
    }

    FilterWord* filter(unsigned slot_bits) noexcept {
        constexpr std::size_t slot_bytes = sizeof(Slot) + sizeof(DirectoryBits);
        return reinterpret_cast<FilterWord*>(reinterpret_cast<char*>(slots()) + (slot_bytes << slot_bits));
    }

    static constexpr std::size_t filter_words(unsigned slot_bits) noexcept {
        return Filtered ? ((std::size_t{1} << slot_bits) + 15) / 16 : 0;
    }
    static constexpr std::size_t bytes_for(unsigned slot_bits) noexcept {
        return round_up(sizeof(HashBucket) + ((sizeof(Slot) + sizeof(DirectoryBits)) << slot_bits) +
                            filter_words(slot_bits) * sizeof(FilterWord),
                        128);
    }
};

// Packs a bucket's address and size into one word, so that a lookup does not have to read the header.
template <ThreadsTag Threads, bool Filtered>
class HashBucketRef {
public:
    using Bucket = HashBucket<Threads, Filtered>;
    using Slot = typename Bucket::Slot;
    using DirectoryBits = typename Bucket::DirectoryBits;

    static DirectoryBits directory_bits(std::uint64_t hash) noexcept { return static_cast<DirectoryBits>(hash >> 32); }

    HashBucketRef() = default;
    HashBucketRef(Bucket* bucket, unsigned slot_bits) noexcept
        : bits_(reinterpret_cast<std::uintptr_t>(bucket) | slot_bits) {}

    friend bool operator==(HashBucketRef, HashBucketRef) = default;

    Bucket* bucket() const noexcept { return reinterpret_cast<Bucket*>(bits_ & ~std::uintptr_t{63}); }
    unsigned slot_bits() const noexcept { return static_cast<unsigned>(bits_ & 63); }
    std::size_t slot_count() const noexcept { return std::size_t{1} << slot_bits(); }
    std::size_t mask() const noexcept { return slot_count() - 1; }
    std::size_t used_max() const noexcept { return slot_count() / 4 * 3; }

    struct Place {
        Slot* slot = nullptr; // null if the key is absent
        HashWord word{};
    };

    [[KVILT_ALWAYS_INLINE]] Place find(std::uint64_t hash, Bytes key) const noexcept {
        Slot* const slots = bucket()->slots();
        for (std::size_t at = HashWord::home_slot(hash, slot_bits());; at = (at + 1) & mask()) {
            const HashWord word = slots[at].load(std::memory_order_acquire);
            if (word.tagged(hash) && word.live()) {
                // The key's address depends on the record's header, so their cache misses would not overlap otherwise.
                const auto address = reinterpret_cast<std::uintptr_t>(word.record());
                prefetch_line(address + LogRecord::header_bytes + key.size() - 1);
                if (coding::equal(word.record()->key(), key)) return {&slots[at], word};
            }
            if (!word.overflowed()) return {};
        }
    }

    // Like find(), but looks for one particular record, and does not read it.
    Place find_record(std::uint64_t hash, const LogRecord* record) const noexcept {
        Slot* const slots = bucket()->slots();
        for (std::size_t at = HashWord::home_slot(hash, slot_bits());; at = (at + 1) & mask()) {
            const HashWord word = slots[at].load(std::memory_order_acquire);
            if (word.record() == record) return {&slots[at], word};
            if (!word.overflowed()) return {};
        }
    }

    // Returns false if the filter proves that the key is absent.
    [[KVILT_ALWAYS_INLINE]] bool may_contain(std::uint64_t hash) const noexcept {
        if constexpr (!Filtered) return true;
        const std::size_t bit = filter_bit(hash);
        return (filter_word(bit).load(std::memory_order_relaxed) >> bit % 64 & 1) != 0;
    }

    [[KVILT_ALWAYS_INLINE]] void prefetch(std::uint64_t hash) const noexcept {
        prefetch_line(bucket()->slots() + HashWord::home_slot(hash, slot_bits()));
    }
    [[KVILT_ALWAYS_INLINE]] void prefetch_filter(std::uint64_t hash) const noexcept {
        if constexpr (Filtered) prefetch_line(&filter_word(filter_bit(hash)));
    }
    [[KVILT_ALWAYS_INLINE]] void prefetch_directory_bits(std::uint64_t hash) const noexcept {
        prefetch_line(bucket()->directory_bits(slot_bits()) + HashWord::home_slot(hash, slot_bits()));
    }
    // Returns the first record that find() would compare against the key.
    LogRecord* first_tagged(std::uint64_t hash) const noexcept {
        Slot* const slots = bucket()->slots();
        for (std::size_t at = HashWord::home_slot(hash, slot_bits());; at = (at + 1) & mask()) {
            const HashWord word = slots[at].load(std::memory_order_acquire);
            if (word.tagged(hash) && word.live()) return word.record();
            if (!word.overflowed()) return nullptr;
        }
    }

    // Inserts a word. The key must be absent and the bucket must have room. Only the writer may call this.
    [[KVILT_ALWAYS_INLINE]] void add(HashWord word, DirectoryBits directory_bits) const noexcept {
        Bucket& head = *bucket();
        Slot* const slots = head.slots();
        std::size_t at = word.home_slot(slot_bits());
        HashWord before = slots[at].load(std::memory_order_relaxed);
        while (before.live()) {
            slots[at].store(before.with_overflow(true), std::memory_order_release);
            at = (at + 1) & mask();
            before = slots[at].load(std::memory_order_relaxed);
        }
        if (before.empty()) ++head.used;
        ++head.live;
        head.directory_bits(slot_bits())[at] = directory_bits;
        if constexpr (Filtered) {
            const std::size_t bit = filter_bit(word.tag());
            auto& filter = filter_word(bit);
            filter.store(filter.load(std::memory_order_relaxed) | std::uint64_t{1} << bit % 64,
                         std::memory_order_relaxed);
        }
        slots[at].store(word.with_overflow(before.overflowed()), std::memory_order_release);
    }

    // Inserts all words of `from`.
    void add_all(HashBucketRef from) const noexcept {
        const HashBucketRef to = *this; // a copy, which the stores to the slots cannot alias
        for (std::size_t at = 0; at < from.slot_count(); ++at)
            if (const HashWord word = from.word_at(at); word.live()) to.add(word, from.directory_bits_at(at));
    }

    // Removes the record in `slot`. Only the writer may call this. Live words never move, so a concurrent reader cannot
    // miss one. If no probe needs to cross the slot, it becomes empty, and so do the deleted slots directly before it.
    void remove(Slot* slot) const noexcept {
        Bucket& head = *bucket();
        Slot* const slots = head.slots();
        --head.live;
        if (slot->load(std::memory_order_relaxed).overflowed())
            return slot->store(HashWord::deleted(), std::memory_order_release);
        std::size_t at = static_cast<std::size_t>(slot - slots);
        HashWord word{};
        do {
            slots[at].store(HashWord{}, std::memory_order_release);
            --head.used;
            at = (at - 1) & mask();
            word = slots[at].load(std::memory_order_relaxed);
        } while (word == HashWord::deleted());
        slots[at].store(word.with_overflow(false), std::memory_order_release);
    }

    DirectoryBits directory_bits_at(std::size_t slot) const noexcept {
        return bucket()->directory_bits(slot_bits())[slot];
    }

    HashWord word_at(std::size_t slot) const noexcept {
        return bucket()->slots()[slot].load(std::memory_order_relaxed);
    }

    // Calls visit(word, slot number) for each slot that holds a record.
    template <class Visitor>
    void for_each(Visitor visit) const {
        Slot* const slots = bucket()->slots();
        for (std::size_t at = 0; at < slot_count(); ++at)
            if (const HashWord word = slots[at].load(std::memory_order_relaxed); word.live()) visit(word, at);
    }

private:
    // Equals home_slot() for four times as many slots, but is written so that the two share their first shift.
    std::size_t filter_bit(std::uint64_t hash) const noexcept { return (hash >> 48 << slot_bits()) >> 14; }
    [[KVILT_ALWAYS_INLINE]] typename Bucket::FilterWord& filter_word(std::size_t bit) const noexcept {
        return bucket()->filter(slot_bits())[bit / 64];
    }

    std::uintptr_t bits_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::memtable::detail
