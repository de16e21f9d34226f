// Aggregates and formats statistics.
#pragma once

#include <kvilt/core/stats.hpp>

namespace kvilt::inline KVILT_ABI {

KVILT_DECL void Stats::add(const Stats& other) {
    std::uint64_t values[32];
    std::size_t count = 0;
    for_each(other, [&](std::string_view, std::uint64_t value) { values[count++] = value; });
    count = 0;
    for_each(*this, [&](std::string_view, std::uint64_t& value) { value += values[count++]; });
    shards += other.shards;
    writable = writable && other.writable;
    if (last_error.empty()) last_error = other.last_error;
}

KVILT_DECL std::string Stats::to_string() const {
    std::string text;
    for_each(*this, [&](std::string_view name, std::uint64_t value) {
        text.append(name).append(" ").append(std::to_string(value)).append("\n");
    });
    text.append("shards ").append(std::to_string(shards)).append("\n");
    text.append("writable ").append(writable ? "yes" : "no").append("\n");
    if (!last_error.empty()) text.append("last_error ").append(last_error).append("\n");
    return text;
}

KVILT_DECL std::string Stats::prometheus(std::string_view prefix) const {
    std::string text;
    const auto gauge = [&](std::string_view name, std::uint64_t value) {
        text.append("# TYPE ").append(prefix).append(name).append(" gauge\n");
        text.append(prefix).append(name).append(" ").append(std::to_string(value)).append("\n");
    };
    for_each(*this, gauge);
    gauge("shards", shards);
    gauge("writable", writable ? 1 : 0);
    return text;
}

} // namespace kvilt::inline KVILT_ABI
