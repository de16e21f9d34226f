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
    std::size_t home_slot(unsigned slot_bits) const noexcept { return home_slot(bits_, slot_bits); }

private:
    static constexpr std::uint64_t tag_mask = 0xffff'0000'0000'0004;
    static constexpr std::uint64_t address_mask = 0x0000'ffff'ffff'fff8;

    std::uint64_t bits_ = 0;
};

// The header of a bucket. It is followed by the slots, and then by the directory bits of each slot's hash, so that a
// split does not have to read any keys. Only the writer uses the counts and the directory bits.
template <ThreadsTag Threads>
struct alignas(64) HashBucket {
    using Slot = typename Threads::template Atomic<HashWord>;
    using DirectoryBits = std::uint16_t; // the 16 bits of the hash that follow the tag

    std::uint32_t live = 0;
    std::uint32_t used = 0; // live and deleted slots
    const unsigned depth;   // the number of directory bits that all its keys share

    explicit HashBucket(unsigned shared_bits) : depth(shared_bits) {}
    Slot* slots() noexcept { return reinterpret_cast<Slot*>(this + 1); }
    DirectoryBits* directory_bits(unsigned slot_bits) noexcept {
        return reinterpret_cast<DirectoryBits*>(slots() + (std::size_t{1} << slot_bits));
    }

    static constexpr std::size_t bytes_for(unsigned slot_bits) noexcept {
        return round_up(sizeof(HashBucket) + ((sizeof(Slot) + sizeof(DirectoryBits)) << slot_bits), 128);
    }
};

// Packs a bucket's address and size into one word, so that a lookup does not have to read the header.
template <ThreadsTag Threads>
class HashBucketRef {
public:
    using Bucket = HashBucket<Threads>;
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
            if (word.tagged(hash) && word.live() && coding::equal(word.record()->key(), key)) return {&slots[at], word};
        }
    }

    void prefetch(std::uint64_t hash) const noexcept {
        prefetch_line(bucket()->slots() + HashWord::home_slot(hash, slot_bits()));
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
    std::uintptr_t bits_ = 0;
};

} // namespace kvilt::memtable::detail
