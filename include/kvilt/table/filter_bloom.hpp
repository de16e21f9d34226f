// A blocked Bloom filter for SSTables.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/core/containers/paged_array.hpp>
#include <kvilt/detail/core/prefetch.hpp>
#include <kvilt/detail/table/encoding/filter.hpp>

#include <algorithm>
#include <utility>

namespace kvilt::inline KVILT_ABI::filter {

// The filter is an array of 512-bit blocks. The high half of a key's hash selects the block. For each probe, the low
// half is multiplied by a constant, and the top nine bits of the product select a bit. A final block holds the number
// of probes, padded with zeros.

/// A blocked Bloom filter, which reads a single cache line per lookup.
///
/// It needs far less memory than filter::Locator, which makes it the better choice when the data set is much larger
/// than RAM. However, a lookup that passes the filter must still search the file's index.
///
/// Source: Putze, Sanders and Singler, "Cache-, Hash- and Space-Efficient Bloom Filters", 2007.
///
/// @tparam bits_per_key The size of the filter, from 2 to 64 bits per key. More bits give fewer false positives but
///   use more memory. The default gives a false positive rate of about 1%.
template <std::size_t bits_per_key = 10>
struct Bloom {
    static_assert(bits_per_key >= 2 && bits_per_key <= 64, "kvilt: filter::Bloom requires 2 to 64 bits per key");

    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "filter::Bloom";
    /// A Bloom filter can rule a key out, but cannot say where it is.
    static constexpr bool locates = false;
    /// The size of a filter block in bytes, which is one cache line.
    static constexpr std::size_t block_bytes = 64;
    /// The maximum number of probes in a valid filter.
    static constexpr std::uint32_t probes_max = 30;

    /// The number of bits set for each key. This is slightly below `bits_per_key * ln 2`, which would be the optimum
    /// for a classic Bloom filter without blocks.
    static constexpr std::uint32_t probes =
        static_cast<std::uint32_t>(std::clamp<std::size_t>(bits_per_key * 6 / 10, 1, probes_max));

    class View;
    class PagedView;

    /// Builds the filter for one SSTable.
    class Builder {
    public:
        /// Adds a key by its hash. The address is ignored.
        void add(std::uint64_t hash, std::uint64_t) { hashes_.push_back(hash); }

        /// Returns the serialized filter for the keys added so far.
        detail::BuiltFilter finish() const {
            const std::size_t blocks = hashes_.size() * bits_per_key / (block_bytes * 8) + 1;
            std::string bytes((blocks + 1) * block_bytes, '\0');
            for (const std::uint64_t hash : hashes_) {
                char* const block = bytes.data() + View::block_of(hash, blocks) * block_bytes;
                auto mixed = static_cast<std::uint32_t>(hash);
                for (std::uint32_t i = 0; i < probes; ++i) {
                    const std::uint32_t bit = View::next(mixed);
                    block[bit / 8] = static_cast<char>(block[bit / 8] | 1 << bit % 8);
                }
            }
            kvilt::detail::coding::store(bytes.data() + blocks * block_bytes, probes);
            return {detail::Kind::bloom, std::move(bytes)};
        }

    private:
        kvilt::detail::PagedArray<std::uint64_t> hashes_;
    };

    /// Reads a serialized Bloom filter, regardless of the number of bits per key that it was built with.
    class View {
    public:
        /// Returns a view of `bytes`, or nothing if they are not a valid Bloom filter.
        static std::optional<View> open(detail::Kind kind, Bytes bytes) noexcept {
            if (bytes.size() < block_bytes) return std::nullopt;
            const auto paged = PagedView::open(kind, bytes.size(), bytes.data() + bytes.size() - block_bytes);
            if (!paged) return std::nullopt;
            return View(bytes.data(), paged->count_, paged->probes_);
        }

        /// Prefetches the block for `hash`.
        void prefetch(std::uint64_t hash) const noexcept {
            kvilt::detail::prefetch_line(blocks_ + block_of(hash, count_) * block_bytes);
        }

        /// Returns false if the key with this hash is definitely not in the file.
        bool may_contain(std::uint64_t hash) const noexcept {
            const char* const block = blocks_ + block_of(hash, count_) * block_bytes;
            auto mixed = static_cast<std::uint32_t>(hash);
            for (std::uint32_t i = 0; i < probes_; ++i) {
                const std::uint32_t bit = next(mixed);
                if ((block[bit / 8] >> bit % 8 & 1) == 0) return false;
            }
            return true;
        }

    private:
        friend Builder;
        friend PagedView;
        View(const char* blocks, std::size_t count, std::uint32_t probe_count) noexcept
            : blocks_(blocks), count_(count), probes_(probe_count) {}

        static std::size_t block_of(std::uint64_t hash, std::size_t blocks) noexcept {
            return static_cast<std::size_t>((hash >> 32) * blocks >> 32);
        }
        static std::uint32_t next(std::uint32_t& mixed) noexcept {
            mixed *= 0x9e37'79b9U;
            return mixed >> 23;
        }

        const char* blocks_;
        std::size_t count_;
        std::uint32_t probes_;
    };

    /// Reads a serialized Bloom filter that is not in memory, one block per lookup.
    class PagedView {
    public:
        /// Returns a view of a filter of `bytes` bytes that ends with `last_line`, or nothing if it is not a valid
        /// Bloom filter.
        static std::optional<PagedView> open(detail::Kind kind, std::size_t bytes, const char* last_line) noexcept {
            if (kind != detail::Kind::bloom || bytes < 2 * block_bytes || bytes % block_bytes != 0) return std::nullopt;
            const auto stored = kvilt::detail::coding::load<std::uint32_t>(last_line);
            if (stored == 0 || stored > probes_max) return std::nullopt;
            return PagedView(bytes / block_bytes - 1, stored);
        }

        /// Returns false if the key with this hash is definitely not in the file. See FilterPolicy for `read_line`.
        template <class ReadLine>
        bool may_contain(std::uint64_t hash, ReadLine read_line) const {
            const char* const block = read_line(View::block_of(hash, count_));
            return block == nullptr || View(block, 1, probes_).may_contain(hash);
        }

    private:
        friend View;
        PagedView(std::size_t count, std::uint32_t probe_count) noexcept : count_(count), probes_(probe_count) {}

        std::size_t count_;
        std::uint32_t probes_;
    };
};

} // namespace kvilt::inline KVILT_ABI::filter

#include <kvilt/detail/core/restore_macros.def>
