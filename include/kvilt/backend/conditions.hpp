// The conditions under which a backend applies a write or a commit.
// docs/design/backend.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/storage/deadline.hpp>

#include <optional>
#include <span>

namespace kvilt::inline KVILT_ABI::ext {

/// The condition of an unconditional write or commit.
struct Always {};

/// The condition of a compare-and-set on one key.
///
/// Unless the write's options set a TTL, the new value inherits the TTL of the old one.
struct Equals {
    /// The value that the key must have, or an empty optional if the key must be absent.
    std::optional<Bytes> value{};
};

/// One of the comparisons in an AllEqual condition.
struct ExpectedValue {
    /// The key to check.
    Bytes key{};
    /// The value that the key must have, or an empty optional if the key must be absent.
    std::optional<Bytes> value{};
};

/// The condition of a multi-key read-modify-write: every key must have its expected value.
struct AllEqual {
    /// The keys and their expected values. Must not be empty.
    std::span<const ExpectedValue> values{};
    /// The expiry time that the first key must have. Checked only with ext::Trait::deadlines.
    Deadline first_deadline = no_deadline;
};

} // namespace kvilt::inline KVILT_ABI::ext

#include <kvilt/detail/core/restore_macros.def>
