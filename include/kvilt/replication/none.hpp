// The replication policy for stores with a single copy of each key.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/replication/concept.hpp>

namespace kvilt::inline KVILT_ABI::replication {

/// Keeps a single copy of each key. This is the default replication policy.
struct None {
    /// This policy has no options.
    using Options = NoOptions;
    /// This policy fills the replication slot.
    static constexpr Slot slot = Slot::replication;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "replication::None";
    /// Empty, because this policy adds nothing to the on-disk format.
    static constexpr std::string_view format = "";
    /// A single copy acts as its own leader, so every read sees all earlier writes.
    static constexpr Capabilities provides{Capability::leader, Capability::linearizable, Capability::reads_see_writes};
    /// No replication protocol is used.
    static constexpr ReplicationKind kind = ReplicationKind::none;
    /// Each key has exactly one copy.
    static constexpr std::size_t replication_factor = 1;
    /// Always succeeds, because there is nothing to check.
    static Result<void> validate(const Options&) { return {}; }
};

} // namespace kvilt::inline KVILT_ABI::replication

#include <kvilt/detail/core/restore_macros.def>
