// The default memtable: an adaptive radix tree of record pointers.
// See docs/policies/memtable.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/memtable/art_index.hpp>
#include <kvilt/memtable/concept.hpp>

namespace kvilt::inline KVILT_ABI::memtable {

/// An ordered memtable based on an adaptive radix tree (ART). This is the default memtable policy.
///
/// A lookup takes time proportional to the key length and causes only a few cache misses, which makes the tree several
/// times faster than a skip list or a comparison-based tree. The index uses roughly 15 to 65 bytes per key; dense keys
/// share nodes and need the least.
///
/// Source: Leis, Kemper and Neumann, "The Adaptive Radix Tree: ARTful Indexing for Main-Memory Databases", 2013.
///
/// @tparam Tag `threads::One`, or `threads::Many` to let any thread call the store.
template <kvilt::detail::CheckedThreads Tag = threads::One>
struct Art {
    /// The threading model of the store: `threads::One` or `threads::Many`.
    using Threads = Tag;
    /// The size limits shared by all memtable policies.
    using Options = memtable::Options;

    /// This policy fills the memtable slot.
    static constexpr Slot slot = Slot::memtable;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "memtable::Art";
    /// Empty, because this policy adds nothing to the on-disk format.
    static constexpr std::string_view format = "";
    /// Supports ordered scans and snapshots, and concurrent access with `threads::Many`.
    static constexpr Capabilities provides = Capabilities{Capability::ordered_keys, Capability::snapshots} |
                                             (Tag::many ? Capabilities{Capability::threads_many} : Capabilities{});

    /// Checks the options.
    /// @retval Errc::invalid_option `bytes_max` is less than 64 KiB.
    static Result<void> validate(const Options& options) { return ext::validate_options(options); }

    /// The radix tree. MemTablePolicy describes its operations.
    class Index : public detail::ArtIndex<Threads> {
    public:
        /// Creates an empty index that retires its memory through `epochs`.
        Index(const Options&, ext::Epochs<Threads>& epochs) : detail::ArtIndex<Threads>(epochs) {}
    };
};

} // namespace kvilt::inline KVILT_ABI::memtable

#include <kvilt/detail/core/restore_macros.def>
