// The memtable for caches: a hash table with CLOCK eviction.
// See docs/policies/memtable.md.
#pragma once

#include <kvilt/detail/memtable/hash_index.hpp>
#include <kvilt/memtable/options.hpp>

namespace kvilt::memtable {

/// A hash memtable that evicts entries to keep the store within Options::bytes_max.
///
/// Eviction uses the CLOCK algorithm, with the log cleaner acting as the clock hand. Reading a key sets its reference
/// bit. When the cleaner reclaims a segment, it copies the referenced records forward, clears their bits and drops the
/// other records. Overwriting a key preserves its bit. Because a cache drops records, it cannot be combined with a
/// durable log or with SSTables.
///
/// @tparam Tag `threads::One`, or `threads::Many` to let any thread call the store.
template <ThreadsTag Tag = threads::One>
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
    /// This policy declares no requirements on the other policies.
    static constexpr Capabilities needs{};

    /// Checks the options.
    /// @retval Errc::invalid_option `bytes_max` is less than 64 KiB.
    static Result<void> validate(const Options& options) { return validate_options(options); }

    /// A hash table with one reference bit per key. The index only tracks use; the cleaner does the evicting.
    class Index : public detail::HashIndex<Threads, true> {
    public:
        /// Creates an empty index that retires its memory through `epochs`.
        Index(const Options&, Epochs<Threads>& epochs) : detail::HashIndex<Threads, true>(epochs) {}

        /// Clears the reference bit of `head` and returns whether it was set. The writer calls this before it reclaims
        /// the record's segment, and keeps the record only if the result is true. Returns false if `head` is no longer
        /// the newest record of its key.
        bool second_chance(LogRecord* head) { return this->test_and_clear_mark(head); }

    private:
        using detail::HashIndex<Threads, true>::test_and_clear_mark;
    };
};

} // namespace kvilt::memtable
