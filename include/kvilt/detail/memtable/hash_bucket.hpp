// A small open-addressing hash table. The hash index is made of these buckets, and grows one bucket at a time.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/core/storage/record.hpp>
#include <kvilt/core/threads.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/core/prefetch.hpp>

#include <atomic>
#include <bit>

namespace kvilt::memtable::detail {

// The contents of a slot, packed into one word. Bits 3 to 47 hold the record's address, bits 0 and 1 are the use count
// of a cache entry, and the other 17 bits are a tag taken from the key's hash. The top bits of the tag determine the
// key's home slot, so a bucket can grow without reading any keys.
class HashWord {
public:
    static constexpr unsigned uses_max = 3;

    HashWord() = default;
    explicit constexpr HashWord(std::uint64_t bits) noexcept : bits_(bits) {}
    HashWord(const LogRecord* record, std::uint64_t hash) noexcept
        : bits_(reinterpret_cast<std::uint64_t>(record) | (hash & tag_mask)) {}

    static constexpr HashWord deleted() noexcept { return HashWord(1); }

    bool empty() const noexcept { return bits_ == 0; }
    bool live() const noexcept { return (bits_ & address_mask) != 0; }
    bool tagged(std::uint64_t hash) const noexcept { return ((bits_ ^ hash) & tag_mask) == 0; }
    unsigned uses() const noexcept { return static_cast<unsigned>(bits_ & uses_max); }
    LogRecord* record() const noexcept { return reinterpret_cast<LogRecord*>(bits_ & address_mask); }

    HashWord with(const LogRecord* record) const noexcept {
        return HashWord((bits_ & ~address_mask) | reinterpret_cast<std::uint64_t>(record));
    }
    HashWord with_uses(unsigned uses) const noexcept { return HashWord((bits_ & ~std::uint64_t{uses_max}) | uses); }

    // Returns the slot, out of 2^slot_bits, at which probing for a key starts. Only 16 bits of the tag are available
    // for this, so records cluster in a bucket with more than 2^16 slots. Buckets grow that large only if many hashes
    // collide.
    static std::size_t home_slot(std::uint64_t hash, unsigned slot_bits) noexcept {
        const std::uint64_t known = hash >> 48;
        return slot_bits <= 16 ? known >> (16 - slot_bits) : known << (slot_bits - 16);
    }
    std::uint64_t tag() const noexcept { return bits_ & tag_mask; }
    std::size_t home_slot(unsigned slot_bits) const noexcept { return home_slot(bits_, slot_bits); }

private:
    static constexpr std::uint64_t tag_mask = 0xffff'0000'0000'0004;
    static constexpr std::uint64_t address_mask = 0x0000'ffff'ffff'fff8;

    std::uint64_t bits_ = 0;
};

// The header of a bucket. It is followed by the slots, and then by the directory bits of each slot's hash, so that a
// split does not have to read any keys. Only the writer uses the counts and the directory bits.
//
// If `Filtered` is set, the bucket ends with a blocked Bloom filter of four bits per slot. It is small enough to stay
// in the CPU cache when the slots do not, so most lookups of absent keys take no cache miss.
//
// 1. A key sets two bits in the word that covers its home slot. One is chosen by its tag and one by its directory bits,
//    so a new bucket's filter is built without reading any keys.
// 2. The bits are set before the key is published, and are never cleared. Those of erased keys cause false positives
//    until the bucket is next rebuilt.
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
        return reinterpret_cast<FilterWord*>(directory_bits(slot_bits) + (std::size_t{1} << slot_bits));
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

    [[gnu::always_inline]] Place find(std::uint64_t hash, Bytes key) const noexcept {
        Slot* const slots = bucket()->slots();
        for (std::size_t at = HashWord::home_slot(hash, slot_bits());; at = (at + 1) & mask()) {
            const HashWord word = slots[at].load(std::memory_order_acquire);
            if (word.empty()) return {};
            if (!word.tagged(hash) || !word.live()) continue;
            // The key's address depends on the record's header, so without this their cache misses would not overlap.
            prefetch_line(reinterpret_cast<std::uintptr_t>(word.record()) + LogRecord::header_bytes + key.size() - 1);
            if (coding::equal(word.record()->key(), key)) return {&slots[at], word};
        }
    }

    // Like find(), but looks for one particular record, and does not read it.
    Place find_record(std::uint64_t hash, const LogRecord* record) const noexcept {
        Slot* const slots = bucket()->slots();
        for (std::size_t at = HashWord::home_slot(hash, slot_bits());; at = (at + 1) & mask()) {
            const HashWord word = slots[at].load(std::memory_order_acquire);
            if (word.empty()) return {};
            if (word.record() == record) return {&slots[at], word};
        }
    }

    // Returns false if the filter proves that the key is absent.
    [[gnu::always_inline]] bool may_contain(std::uint64_t hash) const noexcept {
        if constexpr (!Filtered) return true;
        const std::uint64_t word = filter_word(hash).load(std::memory_order_relaxed);
        return (word >> (hash >> 48 & 63) & word >> (directory_bits(hash) & 63) & 1) != 0;
    }

    void prefetch(std::uint64_t hash) const noexcept {
        prefetch_line(bucket()->slots() + HashWord::home_slot(hash, slot_bits()));
    }
    void prefetch_filter(std::uint64_t hash) const noexcept {
        if constexpr (Filtered) prefetch_line(&filter_word(hash));
    }
    // Returns the first record that find() would compare against the key.
    const LogRecord* first_tagged(std::uint64_t hash) const noexcept {
        Slot* const slots = bucket()->slots();
        for (std::size_t at = HashWord::home_slot(hash, slot_bits());; at = (at + 1) & mask()) {
            const HashWord word = slots[at].load(std::memory_order_acquire);
            if (word.empty()) return nullptr;
            if (word.tagged(hash) && word.live()) return word.record();
        }
    }

    // Inserts a word. The key must be absent and the bucket must have room. Only the writer may call this.
    [[gnu::always_inline]] void add(HashWord word, DirectoryBits directory_bits) const noexcept {
        Bucket& head = *bucket();
        Slot* const slots = head.slots();
        std::size_t at = word.home_slot(slot_bits());
        HashWord before = slots[at].load(std::memory_order_relaxed);
        while (before.live()) {
            at = (at + 1) & mask();
            before = slots[at].load(std::memory_order_relaxed);
        }
        if (before.empty()) ++head.used;
        ++head.live;
        head.directory_bits(slot_bits())[at] = directory_bits;
        if constexpr (Filtered) {
            auto& filter = filter_word(word.tag());
            const std::uint64_t bits = std::uint64_t{1} << (word.tag() >> 48 & 63) | std::uint64_t{1}
                                                                                         << (directory_bits & 63);
            filter.store(filter.load(std::memory_order_relaxed) | bits, std::memory_order_relaxed);
        }
        slots[at].store(word, std::memory_order_release);
    }

    // Removes the record in `slot`. Only the writer may call this. Live words never move, so a concurrent reader cannot
    // miss one. Deleted slots that directly precede an empty slot become empty too, since no probe needs to cross them.
    void remove(Slot* slot) const noexcept {
        Bucket& head = *bucket();
        Slot* const slots = head.slots();
        slot->store(HashWord::deleted(), std::memory_order_release);
        --head.live;
        std::size_t at = static_cast<std::size_t>(slot - slots);
        if (!slots[(at + 1) & mask()].load(std::memory_order_relaxed).empty()) return;
        for (HashWord word = HashWord::deleted(); !word.live() && !word.empty();) {
            slots[at].store(HashWord{}, std::memory_order_release);
            --head.used;
            at = (at - 1) & mask();
            word = slots[at].load(std::memory_order_relaxed);
        }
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
    [[gnu::always_inline]] typename Bucket::FilterWord& filter_word(std::uint64_t hash) const noexcept {
        return bucket()->filter(slot_bits())[HashWord::home_slot(hash, slot_bits()) / 16];
    }

    std::uintptr_t bits_ = 0;
};

} // namespace kvilt::memtable::detail
