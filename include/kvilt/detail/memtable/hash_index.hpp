// An extendible hash table: a directory of small buckets that grow and split independently. This avoids the pause of
// rehashing the whole table during a put.
#pragma once

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/containers/node_pool.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/core/platform.hpp>
#include <kvilt/detail/core/prefetch.hpp>
#include <kvilt/detail/memtable/hash_bucket.hpp>
#include <kvilt/detail/memtable/hash_seed.hpp>
#include <kvilt/memtable/concept.hpp>

#include <array>
#include <limits>
#include <span>
#include <utility>

namespace kvilt::inline KVILT_ABI::memtable::detail {

// Supports one writer and any number of lock-free readers. In-place changes never make a reader miss a key. To grow,
// split or shrink a bucket, the writer builds a copy and publishes it in the directory. If `CountsUses` is set, find()
// and an overwrite raise the key's use count, which saturates at 3.
template <ThreadsTag Threads, bool CountsUses>
class HashIndex {
    static constexpr bool filtered = !CountsUses; // a cache spends that memory on entries
    using Bucket = HashBucket<Threads, filtered>;
    using BucketRef = HashBucketRef<Threads, filtered>;
    using Slot = typename BucketRef::Slot;
    using DirectoryBits = typename BucketRef::DirectoryBits;

public:
    class SteppedLookup {
    public:
        SteppedLookup() = default;
        SteppedLookup(const HashIndex& index, Bytes key) noexcept
            : key_(key), hash_(index.hash_of(key)), bucket_(index.bucket_of(hash_)), waits_(true) {
            bucket_.prefetch(hash_);
        }

        bool step() noexcept {
            if (!waits_) return false;
            waits_ = false;
            candidate_ = bucket_.first_tagged(hash_);
            LogRecord::prefetch(candidate_);
            return true;
        }
        // Probes again only after a tag collision, or to count the use.
        LogRecord* record() const noexcept {
            if (!CountsUses && (candidate_ == nullptr || coding::equal(candidate_->key(), key_))) return candidate_;
            return find_in(bucket_, hash_, key_);
        }

    private:
        Bytes key_{};
        std::uint64_t hash_ = 0;
        BucketRef bucket_{};
        LogRecord* candidate_ = nullptr; // the first record whose tag matches
        bool waits_ = false;
    };

    // A cache passes its `budget` in bytes. The index then grows in steps that are small compared with the budget.
    explicit HashIndex(Epochs<Threads>& epochs, std::uint64_t seed = process_seed(),
                       std::size_t budget = ~std::size_t{0})
        : seed_(seed), epochs_(epochs), birth_epoch_(epochs.now()), slot_bits_split_(slot_bits_split_for(budget)),
          pool_(epochs, bucket_bytes(), chunk_bytes_for(budget)) {
        auto directory = std::make_unique<Directory>(0);
        directory->entries[0].store(make_bucket(0, slot_bits_min));
        directory_.store(directory.release());
    }
    HashIndex(const HashIndex&) = delete;
    HashIndex& operator=(const HashIndex&) = delete;
    ~HashIndex() { delete directory_.load(std::memory_order_relaxed); }

    // Starts to load the slot and the filter word for `key`, and returns the hash to pass to put(). Writer only.
    [[KVILT_ALWAYS_INLINE]] std::uint64_t prepare_put(Bytes key) const noexcept {
        const std::uint64_t hash = hash_of(key);
        const BucketRef bucket = bucket_of(hash);
        bucket.prefetch(hash);
        bucket.prefetch_filter(hash);
        return hash;
    }

    // Loads everything that put() will need for up to 32 keys, with overlapping cache misses. Writer only.
    void prefetch_puts(std::span<const Bytes> keys) const noexcept {
        std::array<std::uint64_t, 32> hashes;
        KVILT_ASSERT(keys.size() <= hashes.size());
        for (std::size_t n = 0; n < keys.size(); ++n) hashes[n] = prepare_put(keys[n]);
        for (std::size_t n = 0; n < keys.size(); ++n) {
            const BucketRef bucket = bucket_of(hashes[n]);
            if (const LogRecord* const record = bucket.first_tagged(hashes[n]))
                LogRecord::prefetch(record);
            else
                bucket.prefetch_directory_bits(hashes[n]);
        }
    }

    LogRecord* put(LogRecord* record) { return put(record, hash_of(record->key())); }
    LogRecord* put(LogRecord* record, std::uint64_t hash) {
        const Bytes key = record->key();
        BucketRef bucket = bucket_of(hash);
        if (const auto place = bucket.find(hash, key); place.slot != nullptr) {
            LogRecord* const previous = place.word.record();
            record->set_older(previous);
            HashWord word = place.word.with(record);
            if constexpr (CountsUses) word = word.with_uses(std::min(word.uses() + 1, HashWord::uses_max));
            place.slot->store(word, std::memory_order_release);
            return previous;
        }
        // The CPU gets here speculatively while the slot is loading, so the two cache misses overlap.
        bucket.prefetch_directory_bits(hash);
        while (bucket.bucket()->used >= bucket.used_max()) bucket = make_room(bucket, hash);
        record->set_older(nullptr);
        bucket.add(HashWord(record, hash), BucketRef::directory_bits(hash));
        count_.store(count() + 1, std::memory_order_relaxed);
        return nullptr;
    }

    // The filter slows down lookups of keys that are present by about 5%, so a thread consults it only while some of
    // its recent lookups have failed.
    LogRecord* find(Bytes key) const {
        const std::uint64_t hash = hash_of(key);
        const BucketRef bucket = bucket_of(hash);
        if constexpr (!filtered) return find_in(bucket, hash, key);
        constexpr unsigned filtered_after_miss = 32;
        static thread_local unsigned filtered_lookups_left = 0; // only a hint, which all indexes may share
        if (filtered_lookups_left != 0) {
            if (!bucket.may_contain(hash)) {
                filtered_lookups_left = filtered_after_miss;
                return nullptr;
            }
            --filtered_lookups_left;
        }
        LogRecord* const record = find_in(bucket, hash, key);
        if (record == nullptr) filtered_lookups_left = filtered_after_miss;
        return record;
    }

    // Returns a mask with bit n set if records[n] is the newest record of its key. It accepts up to 32 records,
    // overlaps their cache misses and reads no other record. Writer only.
    std::uint32_t heads_among(std::span<LogRecord* const> records) const noexcept {
        return heads_among(records, [](std::uint64_t) {});
    }

    void replace(LogRecord* head, LogRecord* with) {
        const std::uint64_t hash = hash_of(head->key());
        const auto place = bucket_of(hash).find_record(hash, head);
        if (place.slot != nullptr) place.slot->store(place.word.with(with), std::memory_order_release);
    }

    void erase(LogRecord* head) noexcept {
        const std::uint64_t hash = hash_of(head->key());
        const BucketRef bucket = bucket_of(hash);
        const auto place = bucket.find_record(hash, head);
        if (place.slot == nullptr) return;
        bucket.remove(place.slot);
        count_.store(count() - 1, std::memory_order_relaxed);
        if (bucket.slot_bits() > slot_bits_min && bucket.bucket()->live < bucket.slot_count() / 4) {
            KVILT_TRY_BLOCK { rebuild(bucket, hash, bucket.slot_bits() - 1); }
            KVILT_CATCH(const std::bad_alloc&) { // keep the larger bucket
            }
        }
        if (pool_.mostly_free()) pool_.compact([this] { move_buckets(); });
    }

    // Like find(), but does not count as a use, and skips the filter.
    LogRecord* peek(Bytes key) const {
        const auto hash = hash_of(key);
        const auto place = bucket_of(hash).find(hash, key);
        return place.slot != nullptr ? place.word.record() : nullptr;
    }

    template <class Visitor>
    void for_each(Visitor visit) const {
        const Directory& directory = *directory_.load(std::memory_order_seq_cst);
        BucketRef last{};
        for (std::size_t at = 0; at < directory.count(); ++at) {
            const BucketRef bucket = directory.entries[at].load(std::memory_order_acquire);
            if (bucket == last) continue; // a bucket's directory entries are adjacent
            bucket.for_each([&](HashWord word, std::size_t) { visit(word.record()); });
            last = bucket;
        }
    }

    std::size_t count() const noexcept { return count_.load(std::memory_order_relaxed); }
    std::size_t bytes_used() const noexcept { return pool_.bytes() + directory_bytes_.load(std::memory_order_relaxed); }

protected:
    // Also passes each key's hash to `on_hash`, so that the caller can prefetch its own data.
    template <class OnHash>
    std::uint32_t heads_among(std::span<LogRecord* const> records, OnHash on_hash) const noexcept {
        std::array<std::uint64_t, 32> hashes;
        KVILT_ASSERT(records.size() <= hashes.size());
        for (std::size_t n = 0; n < records.size(); ++n) {
            hashes[n] = hash_of(records[n]->key());
            bucket_of(hashes[n]).prefetch(hashes[n]);
            on_hash(hashes[n]);
        }
        std::uint32_t heads = 0;
        for (std::size_t n = 0; n < records.size(); ++n)
            if (bucket_of(hashes[n]).find_record(hashes[n], records[n]).slot != nullptr) heads |= std::uint32_t{1} << n;
        return heads;
    }

    // Lowers the use count of `head`, whose key has the given `hash`, by up to `uses`. Returns true if `head` is the
    // newest record of its key and the count was not 0.
    bool take_uses(LogRecord* head, std::uint64_t hash, unsigned uses) {
        const auto place = bucket_of(hash).find_record(hash, head);
        const unsigned before = place.word.uses();
        if (before == 0) return false;
        place.slot->store(place.word.with_uses(before - std::min(before, uses)), std::memory_order_release);
        return true;
    }

    // Both branches compute the same function. In the first, the compiler knows the range of lengths, so it inlines
    // only the few instructions that XXH3 needs for them.
    [[KVILT_ALWAYS_INLINE]] std::uint64_t hash_of(Bytes key) const noexcept {
        return key.size() > 8 && key.size() <= 16 ? hash_of_short(key) : checksum64(key, seed_);
    }

    // The most that bytes_used() grows when a bucket of the usual size splits and `other_bytes` are added. Writer only.
    std::size_t growth_bytes_max(std::size_t other_bytes) const noexcept {
        return pool_.growth_bytes_max(Bucket::bytes_for(slot_bits_split_), other_bytes) +
               2 * directory_bytes_.load(std::memory_order_relaxed);
    }

private:
    static constexpr unsigned slot_bits_min = 3;
    static constexpr unsigned slot_bits_max = 24; // for keys that splitting cannot separate
    static constexpr unsigned depth_max = 32;

    static constexpr std::size_t size_classes = slot_bits_max - slot_bits_min + 1;
    static constexpr std::array<std::size_t, size_classes> bucket_bytes() {
        std::array<std::size_t, size_classes> bytes{};
        for (unsigned bits = slot_bits_min; bits <= slot_bits_max; ++bits)
            bytes[bits - slot_bits_min] = Bucket::bytes_for(bits);
        return bytes;
    }

    // The directory has one entry for each value of the `depth` hash bits that follow the tag.
    struct Directory {
        using Entry = typename Threads::template Atomic<BucketRef>;

        explicit Directory(unsigned bits) : depth(bits), entries(std::make_unique<Entry[]>(count())) {}
        std::size_t count() const noexcept { return std::size_t{1} << depth; }
        std::size_t index(std::uint64_t hash) const noexcept { return (hash << 16 >> 1) >> (63 - depth); }

        const unsigned depth;
        const std::unique_ptr<Entry[]> entries;
    };

    // Buckets split at 4096 slots, or at 256 to 2048 slots if the budget is below 64 MiB.
    static unsigned slot_bits_split_for(std::size_t budget) noexcept {
        return (std::clamp(static_cast<unsigned>(std::bit_width(budget)), 19U, 27U) - 3) / 2;
    }
    static std::size_t chunk_bytes_for(std::size_t budget) noexcept {
        if (budget >= 64_MiB) return decltype(pool_)::huge_page_bytes;
        return std::max(budget / 128, 3 * Bucket::bytes_for(slot_bits_split_for(budget)));
    }

    [[KVILT_FLATTEN]] std::uint64_t hash_of_short(Bytes key) const noexcept {
        if (key.size() <= 8 || key.size() > 16) std::unreachable();
        return checksum64(key, seed_);
    }

    static LogRecord* find_in(BucketRef bucket, std::uint64_t hash, Bytes key) noexcept {
        const auto place = bucket.find(hash, key);
        if constexpr (CountsUses) {
            if (place.slot != nullptr && place.word.uses() != HashWord::uses_max) count_use(place.slot, place.word);
        }
        return place.word.record();
    }

    [[KVILT_ALWAYS_INLINE]] BucketRef bucket_of(std::uint64_t hash) const noexcept {
        const Directory& directory = *directory_.load(std::memory_order_seq_cst);
        return directory.entries[directory.index(hash)].load(std::memory_order_acquire);
    }

    // A race with the writer can lose a use, but never a record.
    static void count_use(Slot* slot, HashWord word) noexcept {
        if constexpr (Threads::many)
            slot->compare_exchange_strong(word, word.with_uses(word.uses() + 1), std::memory_order_relaxed);
        else
            slot->store(word.with_uses(word.uses() + 1));
    }

    BucketRef make_bucket(unsigned depth, unsigned slot_bits) {
        auto* const bucket = ::new (pool_.allocate(slot_bits - slot_bits_min)) Bucket(depth);
        for (std::size_t at = 0; at < std::size_t{1} << slot_bits; ++at) ::new (bucket->slots() + at) Slot(HashWord{});
        for (std::size_t at = 0; at < Bucket::filter_words(slot_bits); ++at)
            ::new (bucket->filter(slot_bits) + at) typename Bucket::FilterWord(0);
        return {bucket, slot_bits};
    }
    void retire(BucketRef bucket) noexcept { pool_.retire(bucket.bucket(), bucket.slot_bits() - slot_bits_min); }

    // Makes room in the full bucket for `hash` by purging deleted slots, doubling it or splitting it. Returns the new
    // bucket for `hash`.
    [[KVILT_NOINLINE]] BucketRef make_room(BucketRef full, std::uint64_t hash) {
        // A cache pays for a larger index with misses, so it purges more often before it grows.
        const bool crowded = full.bucket()->live >= full.slot_count() / 8 * (CountsUses ? 5 : 4);
        if (!crowded) return rebuild(full, hash, full.slot_bits());
        if (full.slot_bits() >= slot_bits_split_ && may_split(full)) {
            split(full, hash);
            return bucket_of(hash);
        }
        if (full.slot_bits() == slot_bits_max) detail::throw_bad_alloc();
        return rebuild(full, hash, full.slot_bits() + 1);
    }

    // Returns true if the bucket should be split rather than doubled. It is not split if all keys would land in the
    // same half, or if that would make the directory too large for the number of keys.
    bool may_split(BucketRef full) const noexcept {
        const Directory& directory = *directory_.load(std::memory_order_relaxed);
        const unsigned depth = full.bucket()->depth;
        if (depth == depth_max || (depth == directory.depth && directory.count() > count() / 128)) return false;
        bool sides[2] = {};
        for (std::size_t at = 0; at < full.slot_count() && !(sides[0] && sides[1]); ++at)
            if (const HashWord word = full.word_at(at); word.live())
                sides[in_upper_half(word, full.directory_bits_at(at), depth)] = true;
        return sides[0] && sides[1];
    }

    BucketRef rebuild(BucketRef old, std::uint64_t hash, unsigned slot_bits) {
        const BucketRef fresh = make_bucket(old.bucket()->depth, slot_bits);
        fresh.add_all(old);
        Directory& directory = *directory_.load(std::memory_order_relaxed);
        const std::size_t span = directory.count() >> old.bucket()->depth;
        const std::size_t first = directory.index(hash) & ~(span - 1);
        for (std::size_t at = first; at < first + span; ++at)
            directory.entries[at].store(fresh, std::memory_order_release);
        retire(old);
        return fresh;
    }

    void split(BucketRef full, std::uint64_t hash) {
        const unsigned depth = full.bucket()->depth;
        const Directory& before = *directory_.load(std::memory_order_relaxed);
        std::unique_ptr<Directory> doubled;
        if (depth == before.depth) {
            doubled = std::make_unique<Directory>(depth + 1);
            for (std::size_t at = 0; at < doubled->count(); ++at)
                doubled->entries[at].store(before.entries[at / 2].load(std::memory_order_relaxed),
                                           std::memory_order_relaxed);
        }
        const BucketRef low = make_bucket(depth + 1, full.slot_bits());
        const BucketRef high = make_bucket(depth + 1, full.slot_bits());
        full.for_each([&](HashWord word, std::size_t at) KVILT_INLINE_LAMBDA {
            const DirectoryBits directory_bits = full.directory_bits_at(at);
            (in_upper_half(word, directory_bits, depth) ? high : low).add(word, directory_bits);
        });

        const Directory& directory = doubled ? *doubled : before;
        const std::size_t span = directory.count() >> depth;
        const std::size_t first = directory.index(hash) & ~(span - 1);
        for (std::size_t at = first; at < first + span; ++at)
            directory.entries[at].store(at < first + span / 2 ? low : high, std::memory_order_release);
        if (doubled) publish(std::move(doubled));
        retire(full);
    }

    // Decides which half of a split bucket a key belongs to. The key has to be read only if the directory has more than
    // 16 bits, which happens at about two hundred million keys.
    bool in_upper_half(HashWord word, DirectoryBits directory_bits, unsigned depth) const noexcept {
        constexpr unsigned known = std::numeric_limits<DirectoryBits>::digits;
        if (depth < known) return (directory_bits >> (known - 1 - depth) & 1) != 0;
        return (hash_of(word.record()->key()) << 16 << depth) >> 63 != 0;
    }

    // Copies the whole index to fresh memory after it has shrunk substantially, merging sparse buckets. It does not
    // read any keys.
    void move_buckets() {
        const Directory& before = *directory_.load(std::memory_order_relaxed);
        unsigned depth = static_cast<unsigned>(std::bit_width(count() >> (slot_bits_split_ - 2)));
        for (std::size_t at = 0; at < before.count(); ++at) depth = std::min(depth, bucket_in(before, at)->depth);
        auto after = std::make_unique<Directory>(depth);
        const std::size_t span = before.count() >> depth;
        for (std::size_t to = 0; to < after->count(); ++to) {
            const auto for_each_old = [&](auto visit) {
                for (std::size_t at = to * span, next; at < (to + 1) * span; at = next) {
                    const BucketRef old = before.entries[at].load(std::memory_order_relaxed);
                    next = at + (before.count() >> old.bucket()->depth);
                    visit(old);
                }
            };
            std::size_t live = 0;
            for_each_old([&](BucketRef old) { live += old.bucket()->live; });
            const auto slot_bits = std::max(slot_bits_min, static_cast<unsigned>(std::bit_width(2 * live)));
            if (slot_bits > slot_bits_max) detail::throw_bad_alloc();
            const BucketRef fresh = make_bucket(depth, slot_bits);
            for_each_old([&](BucketRef old) { fresh.add_all(old); });
            after->entries[to].store(fresh, std::memory_order_relaxed);
        }
        publish(std::move(after));
    }

    static const Bucket* bucket_in(const Directory& directory, std::size_t at) noexcept {
        return directory.entries[at].load(std::memory_order_relaxed).bucket();
    }

    void publish(std::unique_ptr<Directory> directory) noexcept {
        directory_bytes_.store(directory->count() * sizeof(BucketRef), std::memory_order_relaxed);
        Directory* const before = directory_.exchange(directory.release(), std::memory_order_seq_cst);
        KVILT_TRY_BLOCK { epochs_.retire_delete(birth_epoch_, before); }
        KVILT_CATCH(const std::bad_alloc&) { // leak it, because a reader may still be using it
        }
    }

    const std::uint64_t seed_;
    Epochs<Threads>& epochs_;
    const ReclaimEpoch birth_epoch_;
    const unsigned slot_bits_split_;
    detail::NodePool<Threads, size_classes> pool_;
    typename Threads::template Atomic<Directory*> directory_{nullptr};
    typename Threads::template Atomic<std::size_t> directory_bytes_{sizeof(BucketRef)};
    typename Threads::template Atomic<std::size_t> count_{0};
};

KVILT_PRECOMPILED(HashIndex<threads::One, false>);
KVILT_PRECOMPILED(HashIndex<threads::Many, false>);

} // namespace kvilt::inline KVILT_ABI::memtable::detail
