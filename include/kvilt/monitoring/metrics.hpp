// What a store with a monitor has measured since it was opened: to print, and for Prometheus.
// docs/guides/monitoring.md
#pragma once

#include <kvilt/core/error.hpp>
#include <kvilt/core/histogram.hpp>
#include <kvilt/core/stats.hpp>
#include <kvilt/monitoring/event.hpp>

#include <array>
#include <charconv>
#include <initializer_list>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kvilt {

inline constexpr std::array<std::string_view, 4> task_names{"flush", "compaction", "cleaning", "load"};

inline constexpr std::size_t error_codes = static_cast<std::size_t>(Errc::clock_ahead) + 1;

namespace detail {

// Writes the text format of Prometheus, version 0.0.4.
class PrometheusText {
public:
    using Labels = std::initializer_list<std::pair<std::string_view, std::string_view>>;

    explicit PrometheusText(std::string_view prefix) : prefix_(prefix) {}

    // Begins a metric, whose samples follow.
    void begin(std::string_view name, std::string_view type, std::string_view help) {
        name_ = std::string(prefix_).append(name);
        text_.append("# HELP ").append(name_).append(" ").append(help).append("\n");
        text_.append("# TYPE ").append(name_).append(" ").append(type).append("\n");
    }
    void sample(Labels labels, double value, std::string_view suffix = {}) {
        text_.append(name_).append(suffix);
        char before = '{';
        for (const auto& [label, content] : labels) {
            if (content.empty()) continue; // the same as no label
            text_.append(1, before).append(label).append("=\"").append(content).append("\"");
            before = ',';
        }
        text_.append(before == ',' ? "} " : " ").append(number(value)).append("\n");
    }
    void count(Labels labels, std::uint64_t value, std::string_view suffix = {}) {
        sample(labels, static_cast<double>(value), suffix);
    }
    // With a bucket for every power of two between a quarter of a microsecond and 17 seconds.
    KVILT_DECL void histogram(std::string_view label, std::string_view content, const Histogram& histogram);

    static double seconds(std::chrono::duration<double> time) noexcept { return time.count(); }

    std::string take() noexcept { return std::move(text_); }

private:
    KVILT_DECL static std::string number(double value);

    std::string_view prefix_;
    std::string name_{};
    std::string text_{};
};

} // namespace detail

// A copy: later calls do not change it.
struct Metrics {
    std::array<Histogram, call_names.size()> calls{};
    std::array<Histogram, stall_causes> waits{};
    std::array<Histogram, task_names.size()> tasks{}; // the time in which a thread worked on each flush, and so on
    std::array<std::uint64_t, task_names.size()> task_bytes{};
    std::array<std::uint64_t, error_codes> errors{}; // that calls have returned, and those of background work
    TableSearches searches{};                        // of get(), in single tables
    std::chrono::microseconds oldest_snapshot_age{}; // of the oldest snapshot or scan; 0 if there is none
    std::uint64_t lost_events = 0;                   // because the hook was too slow
    Stats stats{};
    std::vector<Stats> shards{}; // of each shard; empty if the store has none

    const Histogram& operator[](StoreCall call) const noexcept { return calls[static_cast<std::size_t>(call)]; }
    const Histogram& operator[](StallCause cause) const noexcept { return waits[static_cast<std::size_t>(cause)]; }
    const Histogram& operator[](Task task) const noexcept { return tasks[static_cast<std::size_t>(task)]; }
    std::uint64_t operator[](TableSearch result) const noexcept { return searches[static_cast<std::size_t>(result)]; }
    std::uint64_t operator[](Errc code) const noexcept { return errors[static_cast<std::size_t>(code)]; }

    // Returns a line for each kind of call, wait and task that there was, with its latencies in microseconds.
    KVILT_DECL std::string to_string() const;

    // Returns the text format of Prometheus. The names of all metrics begin with `prefix`.
    KVILT_DECL std::string prometheus(std::string_view prefix = "kvilt_") const;

    template <class Stream>
    friend Stream& operator<<(Stream& stream, const Metrics& metrics) {
        stream << metrics.to_string();
        return stream;
    }

private:
    KVILT_DECL void write_latencies(detail::PrometheusText& text) const;

    KVILT_DECL void write_counts(detail::PrometheusText& text) const;

    // These have a label for the shard, if there are several.
    KVILT_DECL void write_sizes(detail::PrometheusText& text) const;
};

} // namespace kvilt

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/monitoring/metrics.ipp>
#endif
