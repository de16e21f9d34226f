// Definitions for metrics.hpp.
#pragma once

#include <kvilt/monitoring/metrics.hpp>

namespace kvilt::inline KVILT_ABI::detail {

KVILT_DECL std::string seconds_text(std::chrono::duration<double> time) {
    std::array<char, 32> digits;
    return {digits.data(), std::to_chars(digits.data(), digits.data() + digits.size(), time.count()).ptr};
}

KVILT_DECL void write_histogram(PrometheusText& text, PrometheusText::Label label, const Histogram& histogram) {
    for (std::chrono::nanoseconds limit = 256ns; limit < 20s; limit *= 2)
        text.count({label, {"le", seconds_text(limit)}}, histogram.count_within(limit), "_bucket");
    text.count({label, {"le", "+Inf"}}, histogram.count(), "_bucket");
    text.sample({label}, seconds_text(histogram.sum), "_sum");
    text.count({label}, histogram.count(), "_count");
}

KVILT_DECL void write_errors(PrometheusText& text, const std::array<std::uint64_t, error_codes>& counts) {
    text.begin("errors_total", "counter", "Errors from operations and background tasks, by kind.");
    for (std::size_t code = 1; code < error_codes; ++code)
        text.count({{"kind", name_of(static_cast<Errc>(code))}}, counts[code]);
}

} // namespace kvilt::inline KVILT_ABI::detail

namespace kvilt::inline KVILT_ABI {

KVILT_DECL std::string Metrics::to_string() const {
    std::string text;
    const auto row = [&](std::initializer_list<std::string> cells) {
        std::size_t width = 18;
        for (const std::string& cell : cells) {
            if (width == 18)
                text.append(cell).append(width - std::min(width, cell.size()), ' ');
            else
                text.append(width - std::min(width, cell.size()), ' ').append(cell);
            width = 11;
        }
        text.append("\n");
    };
    const auto us = [](std::chrono::nanoseconds time) {
        return std::to_string(time.count() / 1000) + "." + std::to_string(time.count() / 100 % 10);
    };
    const auto part = [&](std::string title, auto name_at, const auto& histograms) {
        for (std::size_t n = 0; n < histograms.size(); ++n) {
            const Histogram& one = histograms[n];
            if (one.count() == 0) continue;
            if (!title.empty()) row({std::exchange(title, {}), "count", "p50 us", "p99 us", "p99.9 us", "max us"});
            row({std::string(name_at(n)), std::to_string(one.count()), us(one.percentile(0.5)),
                 us(one.percentile(0.99)), us(one.percentile(0.999)), us(one.longest())});
        }
    };
    part("call", &detail::reflection::enumerator_at<StoreCall>, calls);
    part("wait", &detail::reflection::enumerator_at<StallCause>, waits);
    part("task", &detail::reflection::enumerator_at<BackgroundTask>, tasks);
    return text;
}

KVILT_DECL std::string Metrics::prometheus(std::string_view prefix) const {
    detail::PrometheusText text(prefix);
    write_latencies(text);
    write_counts(text);
    write_sizes(text);
    return text.take();
}

KVILT_DECL void Metrics::write_latencies(detail::PrometheusText& text) const {
    const auto all = [&](std::string_view label, auto name_at, const auto& histograms) {
        for (std::size_t n = 0; n < histograms.size(); ++n)
            detail::write_histogram(text, {label, name_at(n)}, histograms[n]);
    };
    text.begin("call_duration_seconds", "histogram", "Latency of store operations.");
    all("call", &detail::reflection::enumerator_at<StoreCall>, calls);
    text.begin("wait_duration_seconds", "histogram", "Duration of stalls, by cause.");
    all("cause", &detail::reflection::enumerator_at<StallCause>, waits);
    text.begin("task_duration_seconds", "histogram", "Time spent on background tasks, by task.");
    all("task", &detail::reflection::enumerator_at<BackgroundTask>, tasks);
}

KVILT_DECL void Metrics::write_counts(detail::PrometheusText& text) const {
    text.begin("task_written_bytes_total", "counter", "Bytes written to SSTables by background tasks.");
    for (std::size_t n = 0; n < task_bytes.size(); ++n)
        text.count({{"task", detail::reflection::enumerator_at<BackgroundTask>(n)}}, task_bytes[n]);
    detail::write_errors(text, errors);
    text.begin("sstable_searches_total", "counter", "Point lookups in individual SSTables, by outcome.");
    for (std::size_t n = 0; n < searches.size(); ++n)
        text.count({{"result", detail::reflection::enumerator_at<TableSearch>(n)}}, searches[n]);
    text.begin("cache_lookups_total", "counter", "Block cache lookups.");
    text.count({{"result", "hit"}}, stats.cache_hits);
    text.count({{"result", "miss"}}, stats.cache_misses);
    text.begin("lost_events_total", "counter", "Events dropped because the hook was too slow.");
    text.count({}, lost_events);
    text.begin("oldest_snapshot_age_seconds", "gauge", "Age of the oldest snapshot or scan; 0 if there is none.");
    text.sample({}, detail::seconds_text(oldest_snapshot_age));
}

KVILT_DECL void Metrics::write_sizes(detail::PrometheusText& text) const {
    const auto each = [&](std::string_view name, std::string_view type, std::string_view help, auto value) {
        text.begin(name, type, help);
        if (shards.empty()) text.count({}, static_cast<std::uint64_t>(value(stats)));
        for (std::size_t n = 0; n < shards.size(); ++n)
            text.count({{"shard", std::to_string(n)}}, static_cast<std::uint64_t>(value(shards[n])));
    };
    const auto gauge = [&](std::string_view name, std::string_view help, auto value) {
        each(name, "gauge", help, [&](const Stats& of) { return of.*value; });
    };
    gauge("writable", "1 if the store accepts writes, 0 if it is read-only.", &Stats::writable);
    gauge("memtable_bytes", "Memory used by memtable indexes.", &Stats::memtable_bytes);
    gauge("memtable_keys", "Keys in the memtables.", &Stats::memtable_keys);
    gauge("frozen_memtables", "Memtables waiting to be flushed.", &Stats::frozen_memtables);
    gauge("log_memory_bytes", "Memory used by the log.", &Stats::log_bytes);
    gauge("log_disk_bytes", "Size of the write-ahead log on disk.", &Stats::log_disk_bytes);
    gauge("snapshot_bytes", "Memory used by old versions that snapshots can see.", &Stats::snapshot_bytes);
    gauge("snapshots", "Open snapshots and scans.", &Stats::snapshots);
    gauge("sstables", "SSTable files.", &Stats::sstables);
    gauge("runs", "Sorted runs, each of which a read may have to search.", &Stats::runs);
    gauge("sstable_bytes", "Total size of the SSTables on disk.", &Stats::sstable_bytes);
    gauge("sstable_entries", "Entries in the SSTables, including old versions.", &Stats::sstable_entries);
    gauge("sstable_tombstones", "Tombstones in the SSTables.", &Stats::sstable_tombstones);
    gauge("compaction_debt_bytes", "Bytes that compaction must rewrite to catch up.", &Stats::compaction_debt_bytes);
    gauge("cache_bytes", "Memory used by the block cache.", &Stats::cache_bytes);
    each("cleaned_segments_total", "counter", "Log segments reclaimed by log cleaning.",
         [](const Stats& of) { return of.cleaned_segments; });
}

} // namespace kvilt::inline KVILT_ABI
