// Ordered scans over a hash-partitioned store.
// See docs/policies/partition.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/partition/concept.hpp>

namespace kvilt::inline KVILT_ABI::partition {

/// Adds ordered scans to the unordered partition policy `P` by querying every node and merging the results.
///
/// Because any node can hold keys from any range, every scan does work on all nodes and keeps a cursor open on each.
/// Keys are placed exactly as `P` places them, so you can add or remove this wrapper when you reopen a store.
template <detail::CheckedPartition P>
struct ScatterGather {
    static_assert(!P::Map::ordered,
                  "kvilt: this partition policy already keeps keys in order. Use it without partition::ScatterGather.");

    /// The options of `P`.
    using Options = typename P::Options;
    /// The placement of `P`, unchanged.
    using Map = typename P::Map;

    /// This policy fills the partition slot.
    static constexpr Slot slot = Slot::partition;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "partition::ScatterGather";
    /// The wrapper does not change the on-disk format of `P`.
    static constexpr std::string_view format = P::format;
    /// Provides the capabilities of `P`.
    static constexpr Capabilities provides = P::provides;
    /// Has the same requirements as `P`.
    static constexpr Capabilities needs = detail::needs_of<P>;
    /// Tells the store that a scan must merge the results from all nodes.
    static constexpr bool scattered = true;

    /// Checks the options with `P::validate()`.
    /// @retval Errc::invalid_option `P` rejects the options.
    static Result<void> validate(const Options& options) { return P::validate(options); }
};

} // namespace kvilt::inline KVILT_ABI::partition

#include <kvilt/detail/core/restore_macros.def>
