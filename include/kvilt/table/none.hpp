// The table policy for stores without SSTables.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/table/concept.hpp>

namespace kvilt::inline KVILT_ABI::table {

/// Uses no SSTables, so the log and the memtable hold all data. This is the default table policy.
///
/// The memtable is never flushed. Instead, a cleaner reclaims the space of overwritten and erased records by copying
/// the live records out of old log segments.
struct None : detail::BuiltIn {
    /// This policy has no options.
    using Options = NoOptions;
    /// This policy fills the table slot.
    static constexpr Slot slot = Slot::table;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "table::None";
    /// The identifier of the on-disk format, which a store records at creation and checks on every open.
    static constexpr std::string_view format = "none";
    /// This policy adds no capabilities to the store.
    static constexpr Capabilities provides{};
    /// Always succeeds, because there is nothing to check.
    static Result<void> validate(const Options&) { return {}; }
};

} // namespace kvilt::inline KVILT_ABI::table

#include <kvilt/detail/core/restore_macros.def>
