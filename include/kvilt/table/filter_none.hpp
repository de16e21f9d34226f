// The filter policy for SSTables without a filter.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/table/encoding/filter.hpp>

namespace kvilt::inline KVILT_ABI::filter {

/// Writes no filter, so a lookup searches the index and one block of every SSTable that might contain the key.
///
/// This saves space in stores that are mostly scanned, or that rarely look up absent keys.
struct None {
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "filter::None";
    /// Lookups always go through the file's index.
    static constexpr bool locates = false;

    /// A builder that produces an empty filter.
    class Builder {
    public:
        /// Ignores the key.
        void add(std::uint64_t, std::uint64_t) noexcept {}
        /// Returns an empty filter.
        detail::BuiltFilter finish() const { return {}; }
    };

    /// A view that never rules out a key.
    class View {
    public:
        /// Always returns nothing, so any filter already in the file is ignored.
        static std::optional<View> open(detail::Kind, Bytes) noexcept { return std::nullopt; }
        /// Does nothing.
        void prefetch(std::uint64_t) const noexcept {}
        /// Always returns true.
        bool may_contain(std::uint64_t) const noexcept { return true; }
    };
};

} // namespace kvilt::inline KVILT_ABI::filter

#include <kvilt/detail/core/restore_macros.def>
