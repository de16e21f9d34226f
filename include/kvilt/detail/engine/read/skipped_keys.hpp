// Records the keys that scans had to step over, so that later scans do not have to.
// docs/design/maintenance.md
#pragma once

#include <kvilt/core/range.hpp>
#include <kvilt/core/storage/record.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/core/platform.hpp>

#include <atomic>
#include <mutex>
#include <optional>
#include <string>

namespace kvilt::inline KVILT_ABI::detail::engine {

// A sample of the erased and expired keys that scans have met. Maintenance charges the files that hold them.
// Thread-safe.
class DeadKeys {
public:
    static constexpr std::size_t steps_per_note = 16;
    static constexpr std::size_t notes_per_key = 61; // a prime, so that repeated scans do not sample the same keys
    static constexpr std::size_t keys_max = 16;

    // Called for one in `steps_per_note` dead keys.
    KVILT_DECL void note(Bytes key) noexcept;

    // Returns true once after the sample has filled up.
    bool wants_attention() noexcept { return is_new_.load(std::memory_order_relaxed) && is_new_.exchange(false); }

    // Empties a full sample, and returns its keys with the number of steps that each stands for.
    KVILT_DECL LeanVector<std::string> take(std::uint64_t& steps);

private:
    std::atomic<std::size_t> notes_{0};
    std::atomic<bool> is_new_{false};
    std::mutex mutex_{};
    LeanVector<std::string> keys_{};
};

// A cache of key ranges in which every record is newer than a snapshot. Writes only add even newer records, so an entry
// never becomes wrong. Thread-safe.
class NewerRanges {
public:
    // Returns the cached range of the snapshot `at` that contains `key`.
    KVILT_DECL std::optional<Range> find(Sequence at, Bytes key);

    // Merges `range` with the ranges of that snapshot that it overlaps.
    KVILT_DECL void add(Sequence at, Range range);

private:
    static constexpr std::size_t entries_max = 4096; // reaching it drops all of them

    struct Entry {
        Sequence at;
        Range range;
    };

    // The index of the first range of `at` that ends above `key`, or of the place where it would be.
    KVILT_DECL std::size_t place_of(Sequence at, Bytes key) const noexcept;

    std::mutex mutex_{};
    LeanVector<Entry> entries_{}; // by snapshot and key; the ranges of one snapshot are disjoint
};

} // namespace kvilt::inline KVILT_ABI::detail::engine

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/engine/read/skipped_keys.ipp>
#endif
