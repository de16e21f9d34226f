// The record in which an upgrade of a shared store keeps its position, and shows that it is still running.
// docs/decisions/0097-give-an-upgrade-on-a-shared-server-a-lease-and-a-position.md, docs/formats/maps.md
#pragma once

#include <kvilt/detail/collections/schema/catalogue.hpp>

#include <cstdint>
#include <string>

namespace kvilt::inline KVILT_ABI::detail::collections {

// Upgrade leases
//
// Invariants:
//   1. The lease is created in the commit that begins the upgrade. Its key contains a number of that upgrade alone, so
//      no other upgrade can mistake it for its own, and every release erases it with a cancelled upgrade's garbage.
//   2. Every row before `position` has been staged and has its index entries. Each batch advances the position in its
//      own commit, on condition that the lease is unchanged. Any program with the same signature can therefore take
//      over at any time. A held collection has no position, and cannot be taken over: see Upgrade.
//   3. Another program cancels the upgrade only if the upgrade is in its way and the lease has lapsed.
//   4. Safety depends on no clock. Cancelling changes the entry, which breaks the schema check of an upgrader that was
//      only slow. A wrong clock can merely delay a cancellation, or make an upgrade start over.
//   5. Each collection of an upgrade has its own lease. While the upgrader works on one, it renews the others after
//      each tenth of their duration.
struct UpgradeLease {
    static constexpr std::uint64_t duration_us_max = 640'000'000;

    std::uint64_t renewals = 0;    // makes each version differ, even if the clock stands still
    std::uint64_t renewed_us = 0;  // the upgrader's wall-clock time
    std::uint64_t duration_us = 0; // 0 if the record is missing or invalid
    std::string position{};        // the smallest row key that is left, without the collection's prefix

    // Returns the key of the lease of the entry's upgrade.
    KVILT_DECL static std::string key_of(const CatalogueEntry& entry);

    KVILT_DECL static UpgradeLease decode(const Catalogue::Value& bytes);
    KVILT_DECL std::string encode() const;

    // Returns the next version of the lease, which lasts at least `duration_us_min`.
    KVILT_DECL Result<UpgradeLease> renewed(const Catalogue& catalogue, std::uint64_t duration_us_min) const;
};

// Whether the upgrader of `entry` seems to have died. The two clocks may disagree, so before it returns true, this
// watches the lease for a quarter of its duration, unless the caller `trusts_clock`.
[[KVILT_COLD]] KVILT_DECL Result<bool> has_lapsed(const Catalogue& catalogue, const CatalogueEntry& entry,
                                                  bool trusts_clock = false);

} // namespace kvilt::inline KVILT_ABI::detail::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/schema/upgrade_lease.ipp>
#endif
