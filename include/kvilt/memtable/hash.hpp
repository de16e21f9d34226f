// An unordered memtable: a hash table of record pointers.
// See docs/policies/memtable.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/memtable/hash_index.hpp>
#include <kvilt/memtable/concept.hpp>

namespace kvilt::inline KVILT_ABI::memtable {

/// An unordered memtable based on extendible hashing. It has the fastest puts and gets, but does not support scans.
///
/// The table grows one bucket at a time, so no write has to wait for a full rehash. The index uses roughly 20 to 60
/// bytes per key. In a store with SSTables, the keys are sorted when the memtable is flushed.
///
/// @tparam Tag `threads::One`, or `threads::Many` to let any thread call the store.
template <kvilt::detail::CheckedThreads Tag = threads::One>
struct Hash {
    /// The threading model of the store: `threads::One` or `threads::Many`.
    using Threads = Tag;
    /// The size limits shared by all memtable policies.
    using Options = memtable::Options;

    /// This policy fills the memtable slot.
    static constexpr Slot slot = Slot::memtable;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "memtable::Hash";
    /// Empty, because this policy adds nothing to the on-disk format.
    static constexpr std::string_view format = "";
    /// Supports snapshots, and concurrent access with `threads::Many`.
    static constexpr Capabilities provides =
        Capabilities{Capability::snapshots} | (Tag::many ? Capabilities{Capability::threads_many} : Capabilities{});

    /// Checks the options.
    /// @retval Errc::invalid_option `bytes_max` is less than 64 KiB.
    static Result<void> validate(const Options& options) { return ext::validate_options(options); }

    /// The hash table. MemTablePolicy describes its operations.
    class Index : public detail::HashIndex<Threads, false> {
    public:
        /// Creates an empty index that retires its memory through `epochs`.
        Index(const Options&, ext::Epochs<Threads>& epochs) : detail::HashIndex<Threads, false>(epochs) {}
    };
};

} // namespace kvilt::inline KVILT_ABI::memtable

#include <kvilt/detail/core/restore_macros.def>
