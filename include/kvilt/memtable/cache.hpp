// The memtable for caches: a hash table with S3-FIFO eviction.
// See docs/policies/memtable.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/memtable/ghost_keys.hpp>
#include <kvilt/detail/memtable/hash_index.hpp>
#include <kvilt/memtable/concept.hpp>

namespace kvilt::inline KVILT_ABI::memtable {

/// A hash memtable that evicts entries to keep the store within Options::bytes_max.
///
/// Eviction uses S3-FIFO (Yang et al., SOSP 2023). A new entry starts in a small queue, which takes a tenth of a busy
/// cache. It moves to the main queue if it is read or overwritten there, or if its key was evicted recently. A scan
/// therefore does not displace the entries that are in use. A read takes no lock and only raises a two-bit counter.
/// Because a cache drops records, it cannot be combined with a durable log or with SSTables.
///
/// @tparam Tag `threads::One`, or `threads::Many` to let any thread call the store.
template <kvilt::detail::CheckedThreads Tag = threads::One>
struct Cache {
    /// The threading model of the store: `threads::One` or `threads::Many`.
    using Threads = Tag;
    /// The size limits shared by all memtable policies.
    using Options = memtable::Options;

    /// This policy fills the memtable slot.
    static constexpr Slot slot = Slot::memtable;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "memtable::Cache";
    /// Empty, because this policy adds nothing to the on-disk format.
    static constexpr std::string_view format = "";
    /// Allows eviction, and concurrent access with `threads::Many`. Scans and snapshots are not supported.
    static constexpr Capabilities provides =
        Capabilities{Capability::evicting} | (Tag::many ? Capabilities{Capability::threads_many} : Capabilities{});

    /// Checks the options.
    /// @retval Errc::invalid_option `bytes_max` is less than 64 KiB.
    static Result<void> validate(const Options& options) { return ext::validate_options(options); }

    /// A hash table with a use count per key, and the fingerprints of recently evicted keys. The index only tracks use;
    /// the engine does the evicting. Only the writer may call promote(), second_chance() and bytes_needed().
    class Index : public detail::HashIndex<Threads, true> {
        using Base = detail::HashIndex<Threads, true>;

    public:
        /// Creates an empty index that retires its memory through `epochs`.
        Index(const Options& options, ext::Epochs<Threads>& epochs)
            : Base(epochs, detail::process_seed(), options.bytes_max) {}

        /// Decides whether `head`, the newest record of its key, moves from the small queue to the main queue. Returns
        /// true and resets the use count if the key was used, or was refused recently. Otherwise remembers the refusal.
        /// May throw `std::bad_alloc`.
        bool promote(ext::LogRecord* head) {
            const std::uint64_t hash = this->hash_of(head->key());
            if (this->take_uses(head, hash, detail::HashWord::uses_max)) return true;
            ghosts_.resize(this->count());
            return ghosts_.remove_or_add(hash);
        }

        /// Decides whether `head` stays in the main queue. Returns true and decrements the use count if it is not 0.
        /// Returns false if `head` is no longer the newest record of its key.
        bool second_chance(ext::LogRecord* head) { return this->take_uses(head, this->hash_of(head->key()), 1); }

        /// Returns a mask with bit n set if `records[n]` is the newest record of its key, and prefetches the memory
        /// that promote() will read. It accepts up to 32 records. Only the writer may call it.
        std::uint32_t heads_among(std::span<ext::LogRecord* const> records) const noexcept {
            return Base::heads_among(records, [this](std::uint64_t hash) { ghosts_.prefetch(hash); });
        }

        /// Returns the memory used by the index in bytes, excluding the records.
        std::size_t bytes_used() const noexcept { return Base::bytes_used() + ghosts_.bytes(); }

        /// Returns the value that bytes_used() can reach through the next put() and promote(). `batch_bytes` is the
        /// caller's allowance for the further keys of a batch.
        std::size_t bytes_needed(std::size_t batch_bytes) const noexcept {
            return Base::bytes_used() + this->growth_bytes_max(batch_bytes) +
                   std::max(ghosts_.bytes(), ghosts_.bytes_for(this->count() + 1));
        }

    private:
        detail::GhostKeys<Threads> ghosts_{};
    };
};

} // namespace kvilt::inline KVILT_ABI::memtable

#include <kvilt/detail/core/restore_macros.def>
