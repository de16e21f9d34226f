// Encodes a TTL deadline in an etcd lease ID. etcd removes a leased key a few seconds late, so readers need the exact
// deadline to hide the key on time. A client may choose the ID of its lease, which provides a place to store it.
// docs/decisions/0039-talk-to-etcd-without-generated-code.md
#pragma once

#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/detail/remote/namespaces.hpp>

#include <cstdint>

namespace kvilt::inline KVILT_ABI::remote::etcd::detail {

// Bits 12 to 62 hold microseconds since 2020, which is enough until 2091. Bits 0 to 11 hold a checksum, to tell these
// IDs from the random lease IDs of other clients.
inline constexpr Deadline first_deadline = 1'577'836'800'000'000;
inline constexpr unsigned check_bits = 12;
inline constexpr Deadline last_deadline = first_deadline + (Deadline{1} << (63 - check_bits)) - 1;

constexpr std::uint64_t check_of(std::uint64_t time) noexcept {
    return ((time + 0x9e3779b97f4a7c15U) * 0xbf58476d1ce4e5b9U) >> (64 - check_bits);
}

// Returns 0 (no lease) for a deadline after 2091.
constexpr std::int64_t lease_of(Deadline deadline) noexcept {
    if (deadline > last_deadline) return 0;
    const std::uint64_t time = std::max(deadline, first_deadline) - first_deadline;
    return static_cast<std::int64_t>(time << check_bits | check_of(time));
}

// Returns no_deadline for other clients' leases, whose IDs do not encode a deadline.
constexpr Deadline deadline_of(std::int64_t lease) noexcept {
    const auto bits = static_cast<std::uint64_t>(lease);
    const std::uint64_t time = bits >> check_bits;
    if (lease <= 0 || check_of(time) != (bits & ((1U << check_bits) - 1))) return no_deadline;
    return first_deadline + time;
}

} // namespace kvilt::inline KVILT_ABI::remote::etcd::detail
