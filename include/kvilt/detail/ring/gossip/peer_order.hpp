// Chooses nodes: in turn for probes, and at random for everything else.
#pragma once

#include <kvilt/core/node_id.hpp>
#include <kvilt/detail/core/checksum.hpp>

#include <utility>
#include <vector>

namespace kvilt::cluster {

// The nth number depends only on the seed and n.
class GossipRandom {
public:
    explicit GossipRandom(std::uint64_t seed) noexcept : seed_(seed) {}
    // Returns 0 to `bound` - 1; `bound` must not be 0.
    std::size_t below(std::size_t bound) noexcept { return static_cast<std::size_t>(mix(seed_, count_++) % bound); }

private:
    std::uint64_t seed_;
    std::uint64_t count_ = 0;
};

// next() goes through all nodes in random order and then begins again in another order. So a node is chosen again after
// less than twice as many calls as there are nodes, while with independent choices some node would wait for very long.
class PeerOrder {
public:
    // The new node gets its turn in the present round.
    void add(NodeId node, GossipRandom& random) {
        turns_.push_back(node);
        std::swap(turns_.back(), turns_[next_ + random.below(turns_.size() - next_)]);
        draws_.push_back(node);
    }

    // Returns the next node that is wanted, or no_node if there is none.
    template <class Wanted>
    NodeId next(GossipRandom& random, Wanted wanted) {
        for (std::size_t left = 2 * turns_.size(); left != 0; --left) {
            if (next_ == turns_.size()) {
                next_ = 0;
                for (std::size_t n = turns_.size(); n > 1; --n) std::swap(turns_[n - 1], turns_[random.below(n)]);
            }
            if (const NodeId node = turns_[next_++]; wanted(node)) return node;
        }
        return no_node;
    }

    // Returns `count` different wanted nodes, or fewer if there are not so many.
    template <class Wanted>
    std::vector<NodeId> draw(std::size_t count, GossipRandom& random, Wanted wanted) {
        std::vector<NodeId> drawn;
        for (std::size_t n = 0; n < draws_.size() && drawn.size() < count; ++n) {
            std::swap(draws_[n], draws_[n + random.below(draws_.size() - n)]);
            if (wanted(draws_[n])) drawn.push_back(draws_[n]);
        }
        return drawn;
    }

private:
    std::vector<NodeId> turns_{};
    std::size_t next_ = 0;
    std::vector<NodeId> draws_{};
};

} // namespace kvilt::cluster
