// Encodes the lease of an upgrade, and decides whether it has lapsed.
#pragma once

#include <kvilt/detail/collections/schema/pause.hpp>
#include <kvilt/detail/collections/schema/upgrade_lease.hpp>
#include <kvilt/detail/core/coding.hpp>

#include <algorithm>

namespace kvilt::inline KVILT_ABI::detail::collections {

inline Result<std::uint64_t> wall_time_us(const Catalogue& catalogue) {
    KVILT_TRY_ASSIGN(of_store, catalogue.now());
    if (of_store != no_deadline) return of_store;
    const auto now = std::chrono::system_clock::now().time_since_epoch();
    return static_cast<std::uint64_t>(std::chrono::duration_cast<std::chrono::microseconds>(now).count());
}

// erase_number() erases a number under both markers. Staged rows use only the first, and index entries the second.
KVILT_DECL std::string UpgradeLease::key_of(const CatalogueEntry& entry) {
    for (const CatalogueIndex& index : entry.indexes)
        if (entry.staging == 0 && index.state == IndexState::building) return row_prefix(index.number);
    std::string key = row_prefix(entry.staging, table_marker);
    append_placed_bytes(key, key.size());
    return key;
}

KVILT_DECL UpgradeLease UpgradeLease::decode(const Catalogue::Value& bytes) {
    coding::Reader from(bytes ? Bytes(*bytes) : Bytes());
    UpgradeLease lease{from.fixed<std::uint64_t>(), from.fixed<std::uint64_t>(), from.fixed<std::uint64_t>()};
    lease.position = from.rest();
    return from.ok() && lease.duration_us <= duration_us_max ? lease : UpgradeLease();
}

KVILT_DECL std::string UpgradeLease::encode() const {
    std::string bytes;
    for (const std::uint64_t number : {renewals, renewed_us, duration_us}) coding::append(bytes, number);
    return bytes + position;
}

KVILT_DECL Result<UpgradeLease> UpgradeLease::renewed(const Catalogue& catalogue, std::uint64_t duration_us_min) const {
    KVILT_TRY_ASSIGN(now, wall_time_us(catalogue));
    return UpgradeLease{renewals + 1, now, std::max(duration_us, duration_us_min), position};
}

KVILT_DECL Result<bool> has_lapsed(const Catalogue& catalogue, const CatalogueEntry& entry, bool trusts_clock) {
    const std::string key = UpgradeLease::key_of(entry);
    KVILT_TRY_ASSIGN(bytes, catalogue.read(key));
    KVILT_TRY_ASSIGN(now, wall_time_us(catalogue));
    const UpgradeLease lease = UpgradeLease::decode(bytes);
    // A time in the future counts too, or an upgrader whose clock was ahead would block others until then.
    if (std::max(now, lease.renewed_us) - std::min(now, lease.renewed_us) < lease.duration_us) return false;
    for (const std::uint64_t start = monotonic_us(); !trusts_clock && monotonic_us() - start < lease.duration_us / 4;) {
        pause_for_us(std::min<std::uint64_t>(lease.duration_us / 100, 100'000));
        KVILT_TRY_ASSIGN(later, catalogue.read(key));
        if (later != bytes) return !later; // without a lease, the upgrade has ended and `entry` is out of date
    }
    return true;
}

} // namespace kvilt::inline KVILT_ABI::detail::collections
