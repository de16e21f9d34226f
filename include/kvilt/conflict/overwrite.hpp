// The default conflict policy: each write replaces the previous value.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/conflict/concept.hpp>

namespace kvilt::inline KVILT_ABI::conflict {

/// Lets each write replace the previous value. This is the default conflict policy.
///
/// Writes are ordered by the sequence numbers that every record already has, so the policy adds no overhead. This is
/// correct only if a single node orders the writes to each key, so it cannot be combined with replicas that accept
/// writes independently.
struct Overwrite {
    /// This policy has no options.
    using Options = NoOptions;
    /// This policy fills the conflict slot.
    static constexpr Slot slot = Slot::conflict;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "conflict::Overwrite";
    /// The identifier of the on-disk format, which a store records at creation and checks on every open.
    static constexpr std::string_view format = "overwrite";
    /// This policy adds no capabilities.
    static constexpr Capabilities provides{};
    /// Writes are totally ordered: the later write always wins.
    static constexpr bool total_order = true;
    /// Records carry no stamp.
    static constexpr std::size_t stamp_bytes = 0;
    /// Always succeeds, because there is nothing to check.
    static Result<void> validate(const Options&) { return {}; }
};

} // namespace kvilt::inline KVILT_ABI::conflict

#include <kvilt/detail/core/restore_macros.def>
