// A node that did not answer, and those that say so. The more there are, the earlier it is declared dead.
// A. Dadgar, J. Phillips, J. Currey: Lifeguard: SWIM-ing with situational awareness, 2017.
#pragma once

#include <kvilt/core/node_id.hpp>
#include <kvilt/detail/ring/gossip/swim_options.hpp>

#include <algorithm>
#include <vector>

namespace kvilt::cluster {

class Suspicion {
public:
    Suspicion(NodeId node, NodeId by, std::uint64_t now_us) : node_(node), began_us_(now_us), by_{by} {}

    NodeId node() const noexcept { return node_; }

    // Returns false if `by` is already known to suspect the node, or if there are enough who do.
    bool confirm(NodeId by, const SwimOptions& options) {
        if (by_.size() > options.confirmations || std::find(by_.begin(), by_.end(), by) != by_.end()) return false;
        by_.push_back(by);
        return true;
    }

    std::uint64_t end_us(const SwimOptions& options, std::size_t nodes) const noexcept {
        return began_us_ + options.suspicion_us(nodes, by_.size() - 1);
    }

    // Time in which this node could not have heard a refutation does not count.
    void prolong(std::uint64_t us, std::uint64_t now_us) noexcept { began_us_ = std::min(began_us_ + us, now_us); }

private:
    NodeId node_;
    std::uint64_t began_us_;
    std::vector<NodeId> by_;
};

} // namespace kvilt::cluster
