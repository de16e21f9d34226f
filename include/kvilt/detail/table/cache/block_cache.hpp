// A cache of verified, decompressed blocks, shared by all SSTables of a store.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/core/threads.hpp>
#include <kvilt/detail/table/block.hpp>

#include <algorithm>
#include <atomic>
#include <memory>
#include <new>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::sstable {

struct BlockCacheStats {
    std::uint64_t bytes = 0;
    std::uint64_t metadata_bytes = 0; // the part of `bytes` that is charged through reservations
    std::uint64_t hits = 0;
    std::uint64_t misses = 0;
};

// Uses SIEVE eviction. Blocks are queued in insertion order, and a hit only sets the block's visited bit. To evict, a
// hand sweeps from the oldest block to the newest, clearing visited bits, and removes the first unvisited block. A scan
// therefore does not displace hot blocks. The cache is sharded, and is thread-safe under threads::Many. Blocks that are
// too large for their shard share an extra one, which may borrow half of the space. Every seek near a large value would
// otherwise read it again.
//
// Resident indexes and filters (see cached_metadata.hpp) count against the same budget, through reservations. Optional
// reservations are granted up to half of the budget. Mandatory ones are always granted, and blocks always get an
// eighth, so the budget is exceeded only if reservations need more than seven eighths of it.
template <ThreadsTag Threads>
class BlockCache {
    struct Block;
    struct Shard;

public:
    struct Key {
        std::uint64_t file = 0;
        std::uint64_t block = 0;
        friend bool operator==(const Key&, const Key&) = default;
    };

    // Keeps a block in memory even after it is evicted. A Pin is not thread-safe, but its copies are independent.
    class Pin {
    public:
        Pin() = default;
        Pin(const Pin& other) noexcept : block_(other.block_) {
            if (block_ != nullptr) block_->references.fetch_add(1, std::memory_order_relaxed);
        }
        Pin(Pin&& other) noexcept : block_(std::exchange(other.block_, nullptr)) {}
        Pin& operator=(Pin other) noexcept {
            std::swap(block_, other.block_);
            return *this;
        }
        ~Pin() { release(block_); }

        explicit operator bool() const noexcept { return block_ != nullptr; }
        const BlockView& view() const noexcept { return block_->view; }
        Bytes bytes() const noexcept { return {block_->data(), block_->bytes}; }

    private:
        friend BlockCache;
        explicit Pin(Block* block) noexcept : block_(block) {} // adopts one reference
        Block* block_ = nullptr;
    };

    // A claim on the budget for memory outside the cache, returned on destruction. Must not outlive the cache.
    class Reservation {
    public:
        Reservation() = default;
        Reservation(Reservation&& other) noexcept
            : cache_(std::exchange(other.cache_, nullptr)), bytes_(other.bytes_), charged_(other.charged_) {}
        Reservation& operator=(Reservation other) noexcept {
            std::swap(cache_, other.cache_);
            std::swap(bytes_, other.bytes_);
            std::swap(charged_, other.charged_);
            return *this;
        }
        ~Reservation() {
            if (cache_ == nullptr) return;
            cache_->reserved_.fetch_sub(bytes_, std::memory_order_relaxed);
            if (charged_) cache_->charged_.fetch_sub(bytes_, std::memory_order_relaxed);
        }

        explicit operator bool() const noexcept { return cache_ != nullptr; }

        // Marks the memory as in use: the statistics report it from now on, and blocks are evicted to make room.
        void charge() {
            if (std::exchange(charged_, true)) return;
            cache_->charged_.fetch_add(bytes_, std::memory_order_relaxed);
            cache_->shrink();
        }

    private:
        friend BlockCache;
        Reservation(BlockCache* cache, std::size_t bytes) noexcept : cache_(cache), bytes_(bytes) {}
        BlockCache* cache_ = nullptr;
        std::size_t bytes_ = 0;
        bool charged_ = false;
    };

    // `bytes_max` limits the size of the cached blocks, including overhead, plus the charged reservations. Evicted
    // blocks that are still pinned do not count.
    explicit BlockCache(std::size_t bytes_max)
        : hashed_shards_(Threads::many ? std::clamp<std::size_t>(bytes_max / shard_bytes_min, 1, shards_max) : 1),
          shards_(hashed_shards_ + 1), bytes_max_(bytes_max) {}
    BlockCache(const BlockCache&) = delete;
    BlockCache& operator=(const BlockCache&) = delete;
    ~BlockCache() {
        for (Shard& shard : shards_)
            while (shard.oldest != nullptr) shard.remove(shard.oldest);
    }

    // The cache lines of a block that the caller is about to read.
    struct Lines {
        std::size_t offset = 0; // in bytes
        std::size_t count = 0;
    };

    // Returns an empty pin if the block is not in the cache. The cache misses for `wanted` overlap with the search.
    Pin find(const Key& key, Lines wanted = Lines()) {
        const std::uint64_t hash = hash_of(key);
        Shard& shard = shard_of(hash);
        const std::lock_guard lock(shard.mutex);
        Block* const block = shard.find(key, hash, wanted);
        Pin found = block != nullptr ? visit(block) : find_large(key, hash);
        ++(found ? shard.hits : shard.misses);
        return found;
    }

    // Allocates a block without inserting it, and points `data` at its 8-byte-aligned buffer for the caller to fill.
    // Throws std::bad_alloc.
    static Pin allocate(std::size_t bytes, char*& data) {
        Block* const block = new (::operator new(sizeof(Block) + bytes)) Block(bytes);
        data = block->data();
        return Pin(block);
    }

    // Inserts a filled block, whose bytes `view` refers to. If another thread has already inserted this key, returns
    // that block instead. A block that is too large for the cache is returned without being inserted.
    Pin insert(const Key& key, Pin pin, const BlockView& view) {
        Block* const block = pin.block_;
        block->key = key;
        block->hash = hash_of(key);
        block->view = view;
        std::size_t capacity = shard_capacity();
        const bool is_large = block->charge() > capacity;
        if (is_large) capacity = block_capacity() / 2;
        if (block->charge() > capacity) return pin;
        Shard& shard = is_large ? shards_.back() : shard_of(block->hash);
        std::unique_lock lock(shard.mutex);
        if (Block* const present = shard.find(key, block->hash, Lines())) {
            present->references.fetch_add(1, std::memory_order_relaxed);
            return Pin(present);
        }
        shard.shrink_to(capacity - block->charge());
        shard.add(block);
        block->references.fetch_add(1, std::memory_order_relaxed);
        lock.unlock();
        if (is_large) shrink();
        return pin;
    }

    // Evicts the first `blocks` blocks of a deleted file. They would otherwise fill the cache of even a small store.
    void erase(std::uint64_t file, std::size_t blocks) noexcept {
        for (Key key{file, 0}; key.block < blocks; ++key.block) {
            const std::uint64_t hash = hash_of(key);
            Shard& shard = shard_of(hash);
            const std::lock_guard lock(shard.mutex);
            if (Block* const block = shard.find(key, hash, Lines())) shard.remove(block);
        }
        Shard& large = shards_.back();
        const std::lock_guard lock(large.mutex);
        for (Block* next = large.oldest; next != nullptr;)
            if (Block* const block = std::exchange(next, next->newer); block->key.file == file) large.remove(block);
        large_bytes_.store(large.bytes, std::memory_order_relaxed);
    }

    // Makes a mandatory reservation.
    Reservation reserve(std::size_t bytes) noexcept {
        reserved_.fetch_add(bytes, std::memory_order_relaxed);
        return {this, bytes};
    }

    // Makes an optional reservation, or returns an empty one if there is no room.
    Reservation try_reserve(std::size_t bytes) noexcept {
        std::size_t reserved = reserved_.load(std::memory_order_relaxed);
        while (fits(reserved + bytes))
            if (reserved_.compare_exchange_weak(reserved, reserved + bytes, std::memory_order_relaxed))
                return {this, bytes};
        return {};
    }
    bool can_reserve(std::size_t bytes) const noexcept {
        return fits(reserved_.load(std::memory_order_relaxed) + bytes);
    }

    BlockCacheStats stats() const {
        BlockCacheStats stats;
        stats.bytes = stats.metadata_bytes = charged_.load(std::memory_order_relaxed);
        for (const Shard& shard : shards_) {
            const std::lock_guard lock(shard.mutex);
            stats.bytes += shard.bytes;
            stats.hits += shard.hits;
            stats.misses += shard.misses;
        }
        return stats;
    }

private:
    static constexpr std::size_t shards_max = 16;
    static constexpr std::size_t shard_bytes_min = std::size_t{1} << 20;
    static constexpr std::size_t block_overhead = 32; // the allocator's header and up to two hash buckets

    struct alignas(16) Block {
        explicit Block(std::size_t size) noexcept : bytes(size) {}

        char* data() noexcept { return reinterpret_cast<char*>(this + 1); }
        std::size_t charge() const noexcept { return sizeof(Block) + bytes + block_overhead; }

        typename Threads::template Atomic<std::uint32_t> references{1};
        bool visited = false; // the shard's mutex guards this flag and the links
        Key key{};
        std::uint64_t hash = 0;
        std::size_t bytes;
        BlockView view{};
        Block* chained = nullptr; // next in the same bucket
        Block* newer = nullptr;
        Block* older = nullptr;
    };

    static void release(Block* block) noexcept {
        if (block == nullptr || block->references.fetch_sub(1, std::memory_order_acq_rel) != 1) return;
        block->~Block();
        ::operator delete(block);
    }

    struct Shard {
        Block* find(const Key& key, std::uint64_t hash, Lines wanted) const noexcept {
            if (buckets.empty()) return nullptr;
            for (Block* block = buckets[hash & (buckets.size() - 1)]; block != nullptr; block = block->chained) {
                prefetch_lines(reinterpret_cast<std::uintptr_t>(block->data()) + wanted.offset, wanted.count);
                if (block->key == key) return block;
            }
            return nullptr;
        }

        void add(Block* block) {
            if (count == buckets.size()) grow();
            Block*& bucket = buckets[block->hash & (buckets.size() - 1)];
            block->chained = std::exchange(bucket, block);
            block->older = newest;
            (newest == nullptr ? oldest : newest->newer) = block;
            newest = block;
            bytes += block->charge();
            ++count;
        }

        void remove(Block* block) noexcept {
            Block** link = &buckets[block->hash & (buckets.size() - 1)];
            while (*link != block) link = &(*link)->chained;
            *link = block->chained;
            (block->older == nullptr ? oldest : block->older->newer) = block->newer;
            (block->newer == nullptr ? newest : block->newer->older) = block->older;
            if (hand == block) hand = block->newer;
            bytes -= block->charge();
            --count;
            release(block);
        }

        void shrink_to(std::size_t limit) noexcept {
            while (bytes > limit) {
                if (hand == nullptr) hand = oldest;
                if (std::exchange(hand->visited, false))
                    hand = hand->newer;
                else
                    remove(hand);
            }
        }

        void grow() {
            std::vector<Block*> larger(std::max<std::size_t>(64, buckets.size() * 2));
            for (Block* block = oldest; block != nullptr; block = block->newer) {
                Block*& bucket = larger[block->hash & (larger.size() - 1)];
                block->chained = std::exchange(bucket, block);
            }
            buckets = std::move(larger);
        }

        mutable typename Threads::Mutex mutex;
        std::vector<Block*> buckets{}; // the size is a power of two
        Block* oldest = nullptr;
        Block* newest = nullptr;
        Block* hand = nullptr;
        std::size_t count = 0;
        std::size_t bytes = 0;
        std::uint64_t hits = 0;
        std::uint64_t misses = 0;
    };

    static std::uint64_t hash_of(const Key& key) noexcept { return mix(key.file, key.block); }
    Shard& shard_of(std::uint64_t hash) noexcept { return shards_[(hash >> 32) % hashed_shards_]; }

    static Pin visit(Block* block) noexcept {
        block->visited = true;
        block->references.fetch_add(1, std::memory_order_relaxed);
        return Pin(block);
    }

    Pin find_large(const Key& key, std::uint64_t hash) {
        if (large_bytes_.load(std::memory_order_relaxed) == 0) return {};
        const std::lock_guard lock(shards_.back().mutex);
        Block* const block = shards_.back().find(key, hash, Lines());
        return block != nullptr ? visit(block) : Pin();
    }

    // Begins with the large blocks, because the other shards get the space that those leave.
    void shrink() {
        for (std::size_t at = shards_.size(); at-- != 0;) {
            const std::lock_guard lock(shards_[at].mutex);
            shards_[at].shrink_to(at == hashed_shards_ ? block_capacity() / 2 : shard_capacity());
            if (at == hashed_shards_) large_bytes_.store(shards_[at].bytes, std::memory_order_relaxed);
        }
    }

    bool fits(std::size_t reserved) const noexcept { return reserved <= bytes_max_ / 2; }
    std::size_t block_capacity() const noexcept {
        return bytes_max_ - std::min(charged_.load(std::memory_order_relaxed), bytes_max_ - bytes_max_ / 8);
    }
    std::size_t shard_capacity() const noexcept {
        const std::size_t capacity = block_capacity();
        return (capacity - std::min(large_bytes_.load(std::memory_order_relaxed), capacity / 2)) / hashed_shards_;
    }

    std::size_t hashed_shards_;
    std::vector<Shard> shards_; // never resized; the last has the large blocks, and is locked last
    std::atomic<std::size_t> large_bytes_{0};
    std::size_t bytes_max_;
    std::atomic<std::size_t> reserved_{0}; // by all reservations
    std::atomic<std::size_t> charged_{0};  // by the reservations that are in use
};

} // namespace kvilt::inline KVILT_ABI::detail::sstable
