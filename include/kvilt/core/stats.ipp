// Aggregates and formats statistics.
#pragma once

#include <kvilt/core/stats.hpp>
#include <kvilt/detail/core/prometheus_text.hpp>

namespace kvilt::inline KVILT_ABI {

KVILT_DECL void Stats::add(const Stats& other) {
    for (const detail::StatsField& field : detail::stats_fields) this->*field.value += other.*field.value;
    writable = writable && other.writable;
    if (last_error.empty()) last_error = other.last_error;
}

KVILT_DECL std::string Stats::to_string() const {
    std::string text;
    for_each(*this, [&](std::string_view name, std::uint64_t value) {
        text.append(name).append(" ").append(std::to_string(value)).append("\n");
    });
    text.append("writable ").append(writable ? "yes" : "no").append("\n");
    if (!last_error.empty()) text.append("last_error ").append(last_error).append("\n");
    return text;
}

KVILT_DECL std::string Stats::prometheus(std::string_view prefix) const {
    detail::PrometheusText text(prefix);
    const auto gauge = [&](std::string_view name, std::uint64_t value) {
        text.begin(name, "gauge");
        text.count({}, value);
    };
    for_each(*this, gauge);
    gauge("writable", writable ? 1 : 0);
    return text.take();
}

} // namespace kvilt::inline KVILT_ABI
