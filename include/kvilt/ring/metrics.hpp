// The metrics of a monitored ring, and their text and Prometheus formats.
// docs/guides/monitoring.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/monitoring/metrics.hpp>
#include <kvilt/ring/node_status.hpp>
#include <kvilt/ring/reports.hpp>

namespace kvilt::inline KVILT_ABI {

/// A point-in-time copy of a monitored ring's metrics, accumulated since it was opened. See metrics_of().
struct RingMetrics {
    /// The latency of every request, including failed ones, indexed by StoreCall.
    ///
    /// `get_many` and `scan` do not occur. A `scan_step` is the request for one page of a shard.
    /// A call that makes several requests, such as `get_many()` or `update()`, counts once for each.
    std::array<Histogram, detail::store_calls> calls{};
    /// The number of failed requests, indexed by Errc. A replica's error does not count if the request succeeded.
    std::array<std::uint64_t, detail::error_codes> errors{};
    std::vector<NodeStatus> nodes{};       ///< The result of ClusterAdmin::nodes().
    std::vector<HealthProblem> problems{}; ///< The result of ClusterAdmin::health().
    std::uint64_t hints_delivered = 0;     ///< Hints delivered to the nodes that they were stored for.
    std::uint64_t repaired_cells = 0;      ///< Entries copied by anti-entropy and shard moves, but not by read repair.
    std::uint64_t repair_bytes = 0; ///< Bytes sent between nodes for those entries, for hints and for comparisons.
    std::uint64_t rebuilds = 0;     ///< Nodes that were rebuilt, or whose damaged files were repaired.

    /// Returns the latency histogram for one kind of request.
    const Histogram& operator[](StoreCall call) const noexcept { return calls[static_cast<std::size_t>(call)]; }
    /// Returns the number of requests that failed with the given code.
    std::uint64_t operator[](Errc code) const noexcept { return errors[static_cast<std::size_t>(code)]; }

    /// Formats the latencies like Metrics::to_string(), followed by one line for each problem.
    KVILT_DECL std::string to_string() const;

    /// Formats the metrics in the Prometheus text format. Every metric name starts with `prefix`.
    KVILT_DECL std::string prometheus(std::string_view prefix = "kvilt_") const;

    /// Writes to_string() to `stream`.
    template <class Stream>
    friend Stream& operator<<(Stream& stream, const RingMetrics& metrics) {
        stream << metrics.to_string();
        return stream;
    }

private:
    KVILT_DECL void write_nodes(detail::PrometheusText& text) const;
};

} // namespace kvilt::inline KVILT_ABI

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/ring/metrics.ipp>
#endif

#include <kvilt/detail/core/restore_macros.def>
