// Definitions for slot_table.hpp.
#pragma once

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/partition/slot_table.hpp>

namespace kvilt::inline KVILT_ABI::partition::detail {

KVILT_DECL void SlotTable::join(double capacity) {
    capacities_.push_back(capacity);
    std::vector<std::size_t> next = current_shares();
    const NodeId node{static_cast<std::uint32_t>(shares_.size())};
    if (node.number == 0)
        owners_.assign(owners_.size(), node);
    else
        take_slots(node, next);
    shares_ = std::move(next);
}

KVILT_DECL void SlotTable::leave(NodeId node) {
    capacities_[node.number] = 0;
    std::vector<std::size_t> next = current_shares();
    release_slots(node, next);
    shares_ = std::move(next);
}

KVILT_DECL std::vector<std::size_t> SlotTable::current_shares() const {
    std::vector<double> present;
    for (const double capacity : capacities_)
        if (capacity > 0) present.push_back(capacity);
    KVILT_ASSERT(!present.empty());
    const std::vector<std::size_t> dealt = detail::apportion(present, owners_.size());
    std::vector<std::size_t> shares;
    std::size_t at = 0;
    for (const double capacity : capacities_) shares.push_back(capacity > 0 ? dealt[at++] : 0);
    return shares;
}

KVILT_DECL void SlotTable::take_slots(NodeId node, const std::vector<std::size_t>& next) {
    const std::size_t count = next[node.number];
    if (count == 0) return;
    std::vector<std::size_t> left;
    for (std::size_t donor = 0; donor < shares_.size(); ++donor) {
        KVILT_ASSERT(next[donor] <= shares_[donor]);
        left.push_back(shares_[donor] - next[donor]);
    }
    const std::vector<std::size_t> all = left;
    for (std::size_t n = 0; n < count; ++n) {
        const std::size_t slot = find(node, (2 * n + 1) * slots() / (2 * count), slots() / count, left, all);
        --left[owners_[slot].number];
        owners_[slot] = node;
    }
}

KVILT_DECL std::size_t SlotTable::find(NodeId node, std::size_t centre, std::size_t step,
                                       const std::vector<std::size_t>& left,
                                       const std::vector<std::size_t>& all) const {
    for (std::size_t apart = std::min<std::size_t>(step, 4);; --apart)
        for (std::size_t reach = std::max<std::size_t>(1, step / 2);; reach *= 2) {
            const std::size_t found = best_within(node, centre, reach, apart, left, all);
            if (found < slots()) return found;
            KVILT_ASSERT(apart > 0 || reach < slots() / 2);
            if (reach >= slots() / 2) break;
        }
}

KVILT_DECL std::size_t SlotTable::best_within(NodeId node, std::size_t centre, std::size_t reach, std::size_t apart,
                                              const std::vector<std::size_t>& left,
                                              const std::vector<std::size_t>& all) const {
    std::size_t best = slots();
    double best_cost = 0;
    for (std::size_t n = 0; n <= 2 * reach && n < slots(); ++n) {
        const std::size_t slot = (centre + n + 2 * slots() - reach % slots()) % slots();
        const std::size_t donor = owners_[slot].number;
        if (owners_[slot] == node || left[donor] == 0) continue;
        if (apart > 1 && distance(slot, node, apart - 1) < apart) continue;
        // Prefer the slot that is closest to another slot of the same owner. Break ties in favor of the owner that has
        // the largest fraction of its slots still to hand over.
        const double cost = static_cast<double>(distance(slot, owners_[slot], apart_max)) -
                            static_cast<double>(left[donor]) / static_cast<double>(all[donor]);
        if (best < slots() && cost >= best_cost) continue;
        best = slot;
        best_cost = cost;
    }
    return best;
}

KVILT_DECL std::size_t SlotTable::distance(std::size_t slot, NodeId node, std::size_t most) const noexcept {
    const std::size_t count = slots();
    for (std::size_t away = 1; away <= most; ++away)
        if (owners_[(slot + away) % count] == node || owners_[(slot + away * (count - 1)) % count] == node) return away;
    return most + 1;
}

KVILT_DECL void SlotTable::release_slots(NodeId node, const std::vector<std::size_t>& next) {
    std::vector<std::size_t> left;
    for (std::size_t taker = 0; taker < next.size(); ++taker)
        left.push_back(taker == node.number ? 0 : next[taker] - shares_[taker]);
    const std::vector<std::size_t> all = left;
    for (std::size_t slot = 0; slot < slots(); ++slot) {
        if (owners_[slot] != node) continue;
        std::uint32_t best = node.number;
        double best_worth = 0;
        for (std::uint32_t taker = 0; taker < left.size(); ++taker) {
            if (left[taker] == 0) continue;
            const double worth = static_cast<double>(distance(slot, NodeId{taker}, apart_max)) +
                                 static_cast<double>(left[taker]) / static_cast<double>(all[taker]);
            if (best != node.number && worth <= best_worth) continue;
            best = taker;
            best_worth = worth;
        }
        --left[best];
        owners_[slot] = NodeId{best};
    }
}

} // namespace kvilt::inline KVILT_ABI::partition::detail
