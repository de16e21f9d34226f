// Definitions for ring.hpp.
#pragma once

#include <kvilt/partition/ring.hpp>

namespace kvilt::inline KVILT_ABI::partition::detail {

KVILT_DECL RingPoints::RingPoints(const NodeList& nodes, std::size_t virtual_nodes) {
    std::vector<std::pair<std::uint64_t, std::uint16_t>> points;
    std::uint16_t number = 0;
    for (const NodeSpec& node : nodes) {
        const auto count = static_cast<std::uint64_t>(count_of(node, virtual_nodes));
        for (std::uint64_t n = 0; n < count; ++n) points.emplace_back(mix(mix(number), n), number);
        ++number;
    }
    std::sort(points.begin(), points.end());
    for (const auto& [at, node] : points) {
        at_.push_back(at);
        node_.push_back(node);
    }
    at_.push_back(~std::uint64_t{0}); // sentinel for find()
    bucket_shift_ = 64 - std::max<unsigned>(1, static_cast<unsigned>(std::bit_width(points.size())));
    std::uint32_t point = 0;
    for (std::uint64_t bucket = 0; bucket < std::uint64_t{1} << (64 - bucket_shift_); ++bucket) {
        while (point < points.size() && at_[point] >> bucket_shift_ < bucket) ++point;
        first_.push_back(point);
    }
}

KVILT_DECL std::vector<double> RingPoints::arc_lengths() const {
    if (size() == 1) return {1.0};
    std::vector<double> lengths;
    for (std::size_t point = 0; point < size(); ++point) // the first arc wraps around, as does the subtraction
        lengths.push_back(static_cast<double>(at_[point] - at_[(point + size() - 1) % size()]) * 0x1p-64);
    return lengths;
}

} // namespace kvilt::inline KVILT_ABI::partition::detail
