// Adapts histories with TTLs to the other checkers. See docs/design/testing.md.
#pragma once

#include <kvilt/testing/detail/checkers/operations.hpp>
#include <kvilt/testing/detail/checkers/sibling_operations.hpp>

#include <algorithm>

namespace kvilt::inline KVILT_ABI::testing::sim::detail {

/// Returns a copy of the history in which every TTL expiry is modeled as an erase, so that the register checkers can
/// verify it.
///
/// An erase is added for each write with a TTL. The erase may take effect at any time up to the first read that proves
/// the value has expired. A read proves this if it finds the value's tombstone, or if it finds nothing even though the
/// write had been acknowledged.
///
/// This assumes that a tombstone's version is its value's version plus one, and that reads see acknowledged writes.
inline Operations with_expiries(const Operations& operations) {
    Operations all = operations;
    const auto is_read = [](const Operation& operation) {
        return operation.kind == Operation::Kind::read && operation.outcome == Operation::Outcome::ok;
    };
    for (const Operation& write : operations) {
        if (!write.expires || write.outcome == Operation::Outcome::failed) continue;
        Operation erase{.client = write.client, .kind = Operation::Kind::erase, .start_us = write.start_us};
        erase.outcome = Operation::Outcome::unknown;
        std::uint64_t version = write.version;
        // An unacknowledged write has no version of its own, so take the version from a read of its value.
        for (const Operation& read : operations)
            if (is_read(read) && read.value == write.value) version = read.version;
        if (version != 0) erase.version = version + 1;
        for (const Operation& read : operations) {
            if (!is_read(read) || read.value != no_value) continue;
            if (read.version == 0 ? !write.before(read) : read.version != erase.version) continue;
            erase.outcome = Operation::Outcome::ok;
            erase.end_us = std::min(erase.end_us, read.end_us);
        }
        all.push_back(erase);
    }
    return all;
}

/// Returns a copy of a history with siblings in which every TTL expiry is modeled as an erase of one sibling.
///
/// The erase counts as acknowledged at the end of the first read that lacks the sibling even though its write had been
/// acknowledged. Without such a read, its outcome is unknown. This assumes that reads see acknowledged writes.
inline SiblingOperations with_expiries(const SiblingOperations& operations) {
    SiblingOperations all = operations;
    for (const SiblingOperation& each : operations) {
        const Operation& write = each.operation;
        if (!write.expires || write.outcome == Operation::Outcome::failed) continue;
        Operation erase{.client = write.client, .kind = Operation::Kind::erase, .start_us = write.start_us};
        erase.outcome = Operation::Outcome::unknown;
        for (const auto& [read, values] : operations) {
            if (read.kind != Operation::Kind::read || read.outcome != Operation::Outcome::ok) continue;
            if (!write.before(read) || std::find(values.begin(), values.end(), write.value) != values.end()) continue;
            erase.outcome = Operation::Outcome::ok;
            erase.end_us = std::min(erase.end_us, read.end_us);
        }
        all.push_back({erase, {write.value}});
    }
    return all;
}

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
