// The default SSTable filter: a hash table that maps key fingerprints to entry addresses.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/core/containers/paged_array.hpp>
#include <kvilt/detail/core/prefetch.hpp>
#include <kvilt/detail/table/encoding/filter.hpp>

#include <bit>

namespace kvilt::inline KVILT_ABI::filter {

namespace detail {

// A bucket fills one 64-byte cache line:
//
//     u16 fingerprints[slots] | addresses[slots] | u8 count | u8 overflow | zeros
//
// The high half of a key's hash selects the bucket, and the low 16 bits are the fingerprint. If the bucket is full, the
// key goes into the next bucket with room, and `overflow` is set in every bucket that it skips. A narrow bucket has 12
// slots with 24-bit addresses (for 128 MiB of data), and a wide bucket has 10 slots with 32-bit addresses (for 32 GiB).
template <std::size_t slots, std::size_t address_bytes>
struct LocatorBucket {
    static constexpr std::size_t bytes = 64;
    static constexpr std::size_t addresses_at = slots * 2;
    static constexpr std::size_t count_at = slots * (2 + address_bytes);
    static constexpr std::size_t overflow_at = count_at + 1;
    static constexpr std::uint64_t address_mask = (std::uint64_t{1} << address_bytes * 8) - 1;
    static_assert(overflow_at < bytes);

    static std::uint64_t address(const char* bucket, std::size_t slot) noexcept {
        return kvilt::detail::coding::load<std::uint32_t>(bucket + addresses_at + slot * address_bytes) & address_mask;
    }

    // Compares four fingerprints at once. Bit 16 * k + 15 of the result is set if and only if slot 4 * word + k
    // matches.
    static std::uint64_t matches(const char* bucket, std::size_t word, std::uint64_t pattern) noexcept {
        constexpr std::uint64_t low = 0x7fff'7fff'7fff'7fffULL;
        const std::uint64_t x = kvilt::detail::coding::load<std::uint64_t>(bucket + word * 8) ^ pattern;
        return ~(((x & low) + low) | x | low);
    }

    template <class Visit>
    static bool find(const char* bucket, std::uint16_t fingerprint, Visit& visit) {
        const std::size_t count = static_cast<std::uint8_t>(bucket[count_at]);
        const std::uint64_t pattern = fingerprint * 0x0001'0001'0001'0001ULL;
        // One mask for all slots, because a branch on the word that holds the match would be mispredicted.
        static_assert(slots > 8 && slots <= 12);
        std::uint64_t hits =
            matches(bucket, 0, pattern) >> 15 | matches(bucket, 1, pattern) >> 14 | matches(bucket, 2, pattern) >> 13;
        for (; hits != 0; hits &= hits - 1) {
            const auto bit = static_cast<unsigned>(std::countr_zero(hits));
            const std::size_t slot = bit % 16 * 4 + bit / 16;
            if (slot < count && slot < slots && visit(address(bucket, slot))) return true;
        }
        return false;
    }

    static bool add(char* bucket, std::uint16_t fingerprint, std::uint64_t address) noexcept {
        const std::size_t count = static_cast<std::uint8_t>(bucket[count_at]);
        if (count == slots) {
            bucket[overflow_at] = 1;
            return false;
        }
        kvilt::detail::coding::store(bucket + count * 2, fingerprint);
        for (std::size_t i = 0; i < address_bytes; ++i)
            bucket[addresses_at + count * address_bytes + i] = static_cast<char>(address >> i * 8);
        bucket[count_at] = static_cast<char>(count + 1);
        return true;
    }
};

using NarrowBucket = LocatorBucket<12, 3>;
using WideBucket = LocatorBucket<10, 4>;

inline std::size_t bucket_of(std::uint64_t hash, std::size_t buckets) noexcept {
    return static_cast<std::size_t>((hash >> 32) * buckets >> 32);
}

} // namespace detail

/// A filter that maps each key's fingerprint to the address of its entry, so that a lookup bypasses the SSTable's
/// index. This is the default filter.
///
/// It takes 7 to 9 bytes per key. About one in 5,000 lookups of an absent key reads an entry unnecessarily; the keys
/// are then compared, so the result is still correct. If the data set is much larger than RAM, use `Bloom<10>`, which
/// is less than a fifth of the size.
struct Locator {
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "filter::Locator";
    /// This filter returns the addresses of candidate entries.
    static constexpr bool locates = true;
    /// The size of a hash bucket in bytes, which is one cache line.
    static constexpr std::size_t bucket_bytes = 64;

    /// Builds the filter for one SSTable.
    class Builder {
    public:
        /// Adds a key by its hash and the address of its entry. Prefix-compressed entries may share an address.
        void add(std::uint64_t hash, std::uint64_t address) { keys_.push_back({hash, address}); }

        /// Removes all keys, but keeps the allocated memory for reuse.
        void clear() noexcept { keys_.clear(); }

        /// Returns the serialized filter. It is empty if there are no keys or an address exceeds 32 bits.
        detail::BuiltFilter finish() const {
            std::uint64_t highest = 0;
            for (const Key& key : keys_) highest = key.address > highest ? key.address : highest;
            if (keys_.empty() || highest > detail::WideBucket::address_mask) return {};
            if (highest <= detail::NarrowBucket::address_mask)
                return {detail::Kind::locator, fill<detail::NarrowBucket>(keys_.size() / 9 + 1)};
            return {detail::Kind::locator_wide, fill<detail::WideBucket>(keys_.size() / 7 + 1)};
        }

    private:
        struct Key {
            std::uint64_t hash;
            std::uint64_t address;
        };

        template <class Bucket>
        std::string fill(std::size_t buckets) const {
            std::string bytes(buckets * bucket_bytes, '\0');
            constexpr std::size_t ahead =
                16; // prefetch distance, since nearly every key touches a different cache line
            for (std::size_t n = 0; n < keys_.size(); ++n) {
                if (n + ahead < keys_.size())
                    kvilt::detail::prefetch_line(bytes.data() +
                                                 detail::bucket_of(keys_[n + ahead].hash, buckets) * bucket_bytes);
                const Key& key = keys_[n];
                std::size_t at = detail::bucket_of(key.hash, buckets);
                while (
                    !Bucket::add(bytes.data() + at * bucket_bytes, static_cast<std::uint16_t>(key.hash), key.address))
                    at = at + 1 == buckets ? 0 : at + 1;
            }
            return bytes;
        }

        kvilt::detail::PagedArray<Key> keys_;
    };

    /// Reads a serialized locator.
    class View {
    public:
        /// Returns a view of `bytes`, or nothing if they are not a valid locator.
        static std::optional<View> open(detail::Kind kind, Bytes bytes) noexcept {
            if ((kind != detail::Kind::locator && kind != detail::Kind::locator_wide) || bytes.empty() ||
                bytes.size() % bucket_bytes != 0)
                return std::nullopt;
            return View(bytes, kind == detail::Kind::locator_wide);
        }

        /// Prefetches the bucket for `hash`.
        void prefetch(std::uint64_t hash) const noexcept { kvilt::detail::prefetch_line(bucket(hash)); }

        /// Calls `visit(address)` for each entry whose fingerprint matches `hash`, until `visit` returns true. Returns
        /// whether it did.
        template <class Visit>
        bool find(std::uint64_t hash, Visit visit) const {
            return wide_ ? find_in<detail::WideBucket>(hash, visit) : find_in<detail::NarrowBucket>(hash, visit);
        }

    private:
        View(Bytes bytes, bool wide) noexcept
            : buckets_(bytes.data()), count_(bytes.size() / bucket_bytes), wide_(wide) {}

        const char* bucket(std::uint64_t hash) const noexcept {
            return buckets_ + detail::bucket_of(hash, count_) * bucket_bytes;
        }

        template <class Bucket, class Visit>
        bool find_in(std::uint64_t hash, Visit& visit) const {
            const char* at = bucket(hash);
            for (std::size_t looked = 0; looked < count_; ++looked) {
                if (Bucket::find(at, static_cast<std::uint16_t>(hash), visit)) return true;
                if (at[Bucket::overflow_at] == 0) return false;
                at += bucket_bytes;
                if (at == buckets_ + count_ * bucket_bytes) at = buckets_;
            }
            return false;
        }

        const char* buckets_;
        std::size_t count_;
        bool wide_;
    };

    /// Reads a serialized locator that is not in memory, one bucket at a time.
    class PagedView {
    public:
        /// Returns a view of a filter of `bytes` bytes, or nothing if it is not a valid locator.
        static std::optional<PagedView> open(detail::Kind kind, std::size_t bytes, const char*) noexcept {
            if ((kind != detail::Kind::locator && kind != detail::Kind::locator_wide) || bytes == 0 ||
                bytes % bucket_bytes != 0)
                return std::nullopt;
            return PagedView(bytes / bucket_bytes, kind == detail::Kind::locator_wide);
        }

        /// Returns false if no fingerprint matches `hash`. See FilterPolicy for `read_line`.
        template <class ReadLine>
        bool may_contain(std::uint64_t hash, ReadLine read_line) const {
            return wide_ ? search<detail::WideBucket>(hash, read_line) : search<detail::NarrowBucket>(hash, read_line);
        }

    private:
        PagedView(std::size_t count, bool wide) noexcept : count_(count), wide_(wide) {}

        template <class Bucket, class ReadLine>
        bool search(std::uint64_t hash, ReadLine& read_line) const {
            const auto any = [](std::uint64_t) { return true; };
            std::size_t at = detail::bucket_of(hash, count_);
            for (std::size_t looked = 0; looked < count_; ++looked) {
                const char* const bucket = read_line(at);
                if (bucket == nullptr || Bucket::find(bucket, static_cast<std::uint16_t>(hash), any)) return true;
                if (bucket[Bucket::overflow_at] == 0) return false;
                at = at + 1 == count_ ? 0 : at + 1;
            }
            return false;
        }

        std::size_t count_;
        bool wide_;
    };
};

} // namespace kvilt::inline KVILT_ABI::filter

#include <kvilt/detail/core/restore_macros.def>
