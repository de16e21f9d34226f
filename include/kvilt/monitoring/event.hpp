// The events that a monitored store reports, and the operations whose latency it measures.
// docs/guides/monitoring.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/activity.hpp>
#include <kvilt/core/duration.hpp>
#include <kvilt/detail/core/reflection/enumerators.hpp>

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

namespace kvilt::inline KVILT_ABI {

/// The kind of an Event, which determines the meaning of its fields.
enum class EventKind : std::uint8_t {
    /// The store was opened. `bytes` is the amount of log replayed, and `message` describes any torn write discarded.
    opened,
    /// A memtable was flushed. `bytes` is the size of the new SSTables.
    flush,
    /// SSTables were compacted. `bytes` is the size of the new SSTables.
    compaction,
    /// Log cleaning freed segments in a store without SSTables.
    cleaning,
    /// A bulk load was committed. `duration` is how long it blocked writers.
    load,
    /// An operation had to wait. `cause` gives the reason.
    stall,
    /// Background work failed and will be retried. `message` describes the error.
    error,
    /// The store stopped accepting writes. `message` gives the reason.
    read_only,
    /// `resume()` made the store writable again.
    resumed,
};

/// Returns the name of `kind`, such as "flush".
constexpr std::string_view name_of(EventKind kind) noexcept { return detail::reflection::enumerator_name(kind); }

/// Returns the name of `cause`, such as "memtables_full".
constexpr std::string_view name_of(StallCause cause) noexcept { return detail::reflection::enumerator_name(cause); }

/// A kind of operation, on a store or on its maps and tables, whose latency a monitored store measures.
enum class StoreCall : std::uint8_t {
    /// `get()` and `view()`.
    get,
    /// `get_many()` and `view_many()`.
    get_many,
    /// An unconditional write of one key.
    put,
    /// The removal of one key.
    erase,
    /// `compare_and_set()` and `put_if_absent()`.
    compare_and_set,
    /// `apply()`, and writes to a table with indexes.
    batch,
    /// One attempt of transact(), including its function, or an explicit transaction from its beginning to its end.
    transaction,
    /// The start of a scan, up to its first entry.
    scan,
    /// Advancing a scan to its next entry.
    scan_step,
    /// An explicit call to `sync()`.
    sync,
};

namespace detail {

// The number of values of each enum that indexes an array of Metrics.
inline constexpr std::size_t store_calls = reflection::count_enumerators<StoreCall>();
inline constexpr std::size_t stall_causes = reflection::count_enumerators<StallCause>();
inline constexpr std::size_t background_tasks = reflection::count_enumerators<BackgroundTask>();

} // namespace detail

/// Returns the name of `call`, such as "get".
constexpr std::string_view name_of(StoreCall call) noexcept { return detail::reflection::enumerator_name(call); }

/// The outcome of looking up a key in one SSTable. With effective filters, `not_found` is rare.
enum class TableSearch : std::uint8_t {
    /// The SSTable contained the key.
    found,
    /// The filter ruled out the key, so the SSTable was not read.
    skipped,
    /// The SSTable was read but did not contain the key.
    not_found,
};

namespace detail {

/// A count for each TableSearch outcome, indexed by its value.
using TableSearches = std::array<std::uint64_t, reflection::count_enumerators<TableSearch>()>;

} // namespace detail

/// A notable occurrence in a Monitored store, such as a flush, a write stall or a background error.
struct Event {
    /// The kind of event.
    EventKind kind = EventKind::opened;
    /// The reason for a stall. Meaningful only for EventKind::stall.
    StallCause cause{};
    /// The time at which the event ended.
    WallTime time{};
    /// How long the event lasted. For a flush, compaction or cleaning, only the time spent working is counted.
    std::chrono::microseconds duration{};
    /// The amount of data involved. Its meaning depends on `kind`.
    std::uint64_t bytes = 0;
    /// The directory of the store or shard. Empty for an in-memory store.
    std::string directory{};
    /// A human-readable explanation, or empty if there is nothing to add.
    std::string message{};

    /// Formats the event as one line, such as "stall memtables_full 12.4 ms in ledger".
    std::string to_string() const {
        std::string text(name_of(kind));
        if (kind == EventKind::stall) text.append(" ").append(name_of(cause));
        if (duration.count() != 0)
            text.append(" ")
                .append(std::to_string(duration.count() / 1000))
                .append(".")
                .append(std::to_string(duration.count() / 100 % 10))
                .append(" ms");
        if (bytes != 0) text.append(" ").append(std::to_string(bytes)).append(" bytes");
        if (!directory.empty()) text.append(" in ").append(directory);
        if (!message.empty()) text.append(": ").append(message);
        return text;
    }

    /// Writes to_string() to `stream`.
    template <class Stream>
    friend Stream& operator<<(Stream& stream, const Event& event) {
        stream << event.to_string();
        return stream;
    }
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
