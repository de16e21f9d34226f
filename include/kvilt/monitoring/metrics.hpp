// The metrics of a monitored store, and their text and Prometheus formats.
// docs/guides/monitoring.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/error.hpp>
#include <kvilt/core/histogram.hpp>
#include <kvilt/core/stats.hpp>
#include <kvilt/detail/core/prometheus_text.hpp>
#include <kvilt/monitoring/event.hpp>

#include <array>
#include <charconv>
#include <initializer_list>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI {

namespace detail {

/// The size of Metrics::errors, which is indexed by Errc value.
inline constexpr std::size_t error_codes = [] {
    // Count the codes that name_of() has a name for. The compiler checks that name_of() handles every Errc, so the
    // count stays correct when a code is added.
    std::size_t code = 1;
    while (std::string_view(name_of(static_cast<Errc>(code))) != name_of(Errc{})) ++code;
    return code;
}();

// Formats a time as the value of a sample.
KVILT_DECL std::string seconds_text(std::chrono::duration<double> time);
// Writes a histogram with one bucket per power of two, from 256 ns to 17 s.
KVILT_DECL void write_histogram(PrometheusText& text, PrometheusText::Label label, const Histogram& histogram);
// Writes the whole family of error counters.
KVILT_DECL void write_errors(PrometheusText& text, const std::array<std::uint64_t, error_codes>& counts);

} // namespace detail

/// A point-in-time copy of a monitored store's metrics, accumulated since it was opened. See metrics_of().
///
/// Use `operator[]` to look up a metric: `metrics[StoreCall::get].percentile(0.99)`.
struct Metrics {
    /// The latency of operations, indexed by StoreCall.
    std::array<Histogram, detail::store_calls> calls{};
    /// The duration of stalls, indexed by StallCause.
    std::array<Histogram, detail::stall_causes> waits{};
    /// The time that threads spent working on each background task, indexed by BackgroundTask.
    std::array<Histogram, detail::background_tasks> tasks{};
    /// The bytes that background tasks wrote to SSTables, indexed by BackgroundTask.
    std::array<std::uint64_t, detail::background_tasks> task_bytes{};
    /// The number of errors from operations and background work, indexed by Errc.
    std::array<std::uint64_t, detail::error_codes> errors{};
    /// The outcomes of point lookups in individual SSTables, indexed by TableSearch.
    detail::TableSearches searches{};
    /// The age of the oldest open snapshot or scan, or 0 if there is none.
    std::chrono::microseconds oldest_snapshot_age{};
    /// The number of events that were dropped because the hook was too slow.
    std::uint64_t lost_events = 0;
    /// The store's counters and sizes.
    Stats stats{};
    /// The counters and sizes of each shard. Empty if the store is not sharded.
    std::vector<Stats> shards{};

    /// Returns the latency histogram for one kind of operation.
    const Histogram& operator[](StoreCall call) const noexcept { return calls[static_cast<std::size_t>(call)]; }
    /// Returns the histogram of stalls with the given cause.
    const Histogram& operator[](StallCause cause) const noexcept { return waits[static_cast<std::size_t>(cause)]; }
    /// Returns the duration histogram for one kind of background task.
    const Histogram& operator[](BackgroundTask task) const noexcept { return tasks[static_cast<std::size_t>(task)]; }
    /// Returns the number of SSTable lookups with the given outcome.
    std::uint64_t operator[](TableSearch result) const noexcept { return searches[static_cast<std::size_t>(result)]; }
    /// Returns the number of errors with the given code.
    std::uint64_t operator[](Errc code) const noexcept { return errors[static_cast<std::size_t>(code)]; }

    /// Formats the latencies in microseconds, with one line for each kind of operation, stall and task that occurred.
    KVILT_DECL std::string to_string() const;

    /// Formats the metrics in the Prometheus text format. Every metric name starts with `prefix`.
    KVILT_DECL std::string prometheus(std::string_view prefix = "kvilt_") const;

    /// Writes to_string() to `stream`.
    template <class Stream>
    friend Stream& operator<<(Stream& stream, const Metrics& metrics) {
        stream << metrics.to_string();
        return stream;
    }

private:
    KVILT_DECL void write_latencies(detail::PrometheusText& text) const;

    KVILT_DECL void write_counts(detail::PrometheusText& text) const;

    // In a sharded store, these metrics carry a shard label.
    KVILT_DECL void write_sizes(detail::PrometheusText& text) const;
};

} // namespace kvilt::inline KVILT_ABI

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/monitoring/metrics.ipp>
#endif

#include <kvilt/detail/core/restore_macros.def>
