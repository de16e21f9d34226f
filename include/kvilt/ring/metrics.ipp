// Definitions for metrics.hpp.
#pragma once

#include <kvilt/ring/metrics.hpp>

namespace kvilt::inline KVILT_ABI {

KVILT_DECL std::string RingMetrics::to_string() const {
    std::string text = Metrics{.calls = calls}.to_string();
    for (const HealthProblem& problem : problems) text.append(problem.text).append("\n");
    return text;
}

KVILT_DECL std::string RingMetrics::prometheus(std::string_view prefix) const {
    using enum StoreCall;
    detail::PrometheusText text(prefix);
    text.begin("call_duration_seconds", "histogram", "Latency of store operations.");
    for (const StoreCall call : {get, put, erase, scan_step, sync})
        detail::write_histogram(text, {"call", name_of(call)}, (*this)[call]);
    detail::write_errors(text, errors);
    const auto one = [&](std::string_view name, std::string_view help, std::uint64_t value) {
        text.begin(name, name.ends_with("_total") ? "counter" : "gauge", help);
        text.count({}, value);
    };
    one("ring_problems", "Problems that health() reports.", problems.size());
    one("hints_delivered_total", "Hints delivered to their nodes.", hints_delivered);
    one("repaired_cells_total", "Entries copied by anti-entropy and shard moves.", repaired_cells);
    one("repair_bytes_total", "Bytes sent between nodes for repairs.", repair_bytes);
    one("rebuilds_total", "Nodes rebuilt, or repaired after damage to their files.", rebuilds);
    write_nodes(text);
    return text.take();
}

KVILT_DECL void RingMetrics::write_nodes(detail::PrometheusText& text) const {
    const auto each = [&](std::string_view name, std::string_view help, auto value) {
        text.begin(name, name.ends_with("_total") ? "counter" : "gauge", help);
        for (const NodeStatus& node : nodes)
            text.count({{"node", std::to_string(node.node.number)}}, std::invoke(value, node));
    };
    each("node_up", "1 if the node is running.", &NodeStatus::is_up);
    each("node_alive", "1 unless the node is suspect or dead, so that requests avoid it.",
         [](const NodeStatus& node) { return node.liveness == Liveness::alive; });
    each("node_problems", "Problems that health() reports for the node.", [&](const NodeStatus& node) {
        std::size_t count = 0;
        for (const HealthProblem& problem : problems) count += problem.node == node.node;
        return count;
    });
    text.begin("node_disk_latency_seconds", "gauge",
               "Recent time for a sync, or for how long the disk has been stalled.");
    for (const NodeStatus& node : nodes)
        text.sample({{"node", std::to_string(node.node.number)}}, detail::seconds_text(node.disk_latency));
    each("node_queued_bytes", "Memory used by requests that are waiting for the node.", &NodeStatus::queued_bytes);
    each("node_shards", "Shards that the node holds a replica of.", &NodeStatus::shards);
    each("node_disk_bytes", "Disk space used; 0 while the node is down or stalled.", &NodeStatus::disk_bytes);
    each("node_memory_bytes", "Memory used; 0 while the node is down or stalled.", &NodeStatus::memory_bytes);
    each("node_hints", "Hints stored for other nodes.", &NodeStatus::hints);
    each("node_hint_bytes", "Total size of the stored hints.", &NodeStatus::hint_bytes);
    each("node_hints_dropped_total", "Hints rejected for lack of room.", &NodeStatus::hints_dropped);
    each("node_superseded_writes_total", "Writes discarded for a newer version.", &NodeStatus::superseded_writes);
    each("node_corruption_errors_total", "Requests that encountered corrupt data.", &NodeStatus::corruption_errors);
    each("node_undone_files", "Files of writes that were undone after a restart.", &NodeStatus::undone_files);
}

} // namespace kvilt::inline KVILT_ABI
