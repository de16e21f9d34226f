// The condition that ties a write to the collection definition that it was prepared for.
// docs/decisions/0049-make-schema-changes-safe-with-write-fences-and-staged-migrations.md
#pragma once

#include <kvilt/core/result.hpp>

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

namespace kvilt::inline KVILT_ABI::detail {

// One version of a collection's catalogue entry. A backend commits a checked write only while that version is current.
// A local engine calls check() under its writer lock, which costs two atomic loads and no lookup. A remote backend adds
// `key == value` to the guards of its commit, and sets `broken` if that fails. Thread-safe.
struct SchemaCheck {
    std::string key{};
    std::optional<std::string> value{}; // empty if the key must be absent
    std::uint64_t generation = 0;
    const std::atomic<std::uint64_t>* newest = nullptr; // the highest generation that this process has seen
    mutable std::atomic<bool> broken{false};
    const void* owner = nullptr;             // the object that contains this schema check
    std::weak_ptr<const SchemaCheck> self{}; // shares the lifetime of `owner`

    bool holds() const noexcept {
        return newest->load(std::memory_order_acquire) <= generation && !broken.load(std::memory_order_relaxed);
    }

    // Fails with Errc::conflict if the definition has changed.
    Result<void> check() const {
        if (holds()) [[likely]]
            return {};
        return stale();
    }

    std::shared_ptr<const SchemaCheck> share() const noexcept { return {self.lock(), this}; }

    [[KVILT_COLD, KVILT_NOINLINE]] static std::unexpected<Error> stale() {
        return failure(
            Errc::conflict, "write",
            "the definition of a map or table has changed since this write was prepared: prepare the write again");
    }
};

} // namespace kvilt::inline KVILT_ABI::detail
