// The condition that ties a write of a map or table to the definition for which it was prepared.
// docs/decisions/0049-schema-changes.md
#pragma once

#include <kvilt/core/result.hpp>

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

namespace kvilt::detail {

// One version of a collection's catalogue entry. A backend commits a fenced write only while that version is current.
// A local engine calls check() under its writer lock, which costs two loads and no read. A shared backend (etcd) adds
// `key == value` to the comparisons of its transaction, and sets `broken` if that comparison fails. Thread-safe.
struct Fence {
    std::string key{};
    std::optional<std::string> value{}; // empty if the key must be absent
    std::uint64_t generation = 0;
    const std::atomic<std::uint64_t>* newest = nullptr; // the highest generation that this process has seen
    mutable std::atomic<bool> broken{false};
    std::weak_ptr<const void> owner{}; // the object that contains this fence

    bool holds() const noexcept {
        return newest->load(std::memory_order_acquire) <= generation && !broken.load(std::memory_order_relaxed);
    }

    // Errc::conflict: the definition has changed.
    Result<void> check() const {
        if (holds()) [[likely]]
            return {};
        return stale();
    }

    std::shared_ptr<const Fence> share() const noexcept { return {owner.lock(), this}; }

    [[gnu::cold, gnu::noinline]] static std::unexpected<Error> stale() {
        return failure(Errc::conflict, "write",
                       "the definition of a map or table has changed since this write was prepared: prepare it again");
    }
};

} // namespace kvilt::detail
