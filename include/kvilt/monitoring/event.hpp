// What a store with a monitor tells its owner: events, and the calls whose latency it measures.
// docs/guides/monitoring.md
#pragma once

#include <kvilt/core/activity.hpp>
#include <kvilt/core/duration.hpp>

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

namespace kvilt {

enum class EventKind : std::uint8_t {
    opened,     // the store was opened; `bytes` were read from the log, and `message` says what a crash had cut off
    flush,      // a memtable was written to tables; `bytes` is the size of these
    compaction, // tables were merged; `bytes` is the size of the new ones
    cleaning,   // segments of the log were freed in a store without tables
    load,       // a bulk load was committed; `duration` is the time for which writers waited
    stall,      // a call had to wait because of `cause`
    error,      // background work has failed, and will be tried again; `message` says why
    read_only,  // the store takes no more writes; `message` says why
    resumed,    // resume() has made it writable again
};
inline constexpr std::array<std::string_view, 9> event_names{"opened", "flush", "compaction", "cleaning", "load",
                                                             "stall",  "error", "read_only",  "resumed"};
constexpr std::string_view name_of(EventKind kind) noexcept { return event_names[static_cast<std::size_t>(kind)]; }

inline constexpr std::array<std::string_view, stall_causes> stall_names{
    "memtables_full", "compaction_behind", "cleaning_behind", "device_full", "log_file", "maintenance", "sync"};
constexpr std::string_view name_of(StallCause cause) noexcept { return stall_names[static_cast<std::size_t>(cause)]; }

// The calls of a store and of its maps and tables whose latency a monitor measures.
enum class StoreCall : std::uint8_t {
    get,             // and view
    get_many,        // and view_many
    put,             //
    erase,           //
    compare_and_set, // and put_if_absent
    batch,           // apply, and a write of a row that has an index
    transaction,     // transact, with the function that it runs
    scan,            // until the first pair
    scan_step,       // until the next pair
    sync,            //
};
inline constexpr std::array<std::string_view, 10> call_names{
    "get", "get_many", "put", "erase", "compare_and_set", "batch", "transaction", "scan", "scan_step", "sync"};
constexpr std::string_view name_of(StoreCall call) noexcept { return call_names[static_cast<std::size_t>(call)]; }

// What came of looking for a key in one table. Filters should let most of them be `found` or `skipped`.
enum class TableSearch : std::uint8_t {
    found,
    skipped,   // the filter has said that the table does not have the key
    not_found, // the table was read, but does not have the key
};
inline constexpr std::array<std::string_view, 3> search_names{"found", "skipped", "not_found"};
using TableSearches = std::array<std::uint64_t, search_names.size()>;

struct Event {
    EventKind kind = EventKind::opened;
    StallCause cause{};                   // of a stall
    WallTime time{};                      // when it ended
    std::chrono::microseconds duration{}; // of a flush, compaction or cleaning: only while a thread worked on it
    std::uint64_t bytes = 0;
    std::string directory{}; // of the store, or of the shard; empty if the store is in memory
    std::string message{};   // a sentence, if there is something to say

    // Returns for example "stall memtables_full 12.4 ms in ledger".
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

    template <class Stream>
    friend Stream& operator<<(Stream& stream, const Event& event) {
        stream << event.to_string();
        return stream;
    }
};

} // namespace kvilt
