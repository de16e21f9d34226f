// Rendezvous hashing: every node has a random score for every slot, and the node with the highest score owns the slot.
// docs/policies/partition.md
#pragma once

#include <kvilt/detail/partition/fixed_slots.hpp>

#include <bit>
#include <utility>

namespace kvilt::partition {

namespace detail {

// Returns -log2(u) in units of 2^-32, for u = (x | 1) / 2^64. Uses only integers, so that the result is the same on
// every machine.
inline std::uint64_t minus_log2(std::uint64_t x) noexcept {
    __extension__ using Wide = unsigned __int128;
    constexpr unsigned bits = 32;
    x |= 1;
    const auto zeros = static_cast<unsigned>(std::countl_zero(x));
    std::uint64_t mantissa = x << zeros; // in units of 2^-63: from 1 to below 2
    std::uint64_t fraction = 0;
    for (unsigned bit = 0; bit < bits; ++bit) {
        const auto square = static_cast<std::uint64_t>((Wide{mantissa} * mantissa) >> 64); // in units of 2^-62
        const bool two = square >> 63 != 0;
        mantissa = two ? square : square << 1;
        fraction = fraction << 1 | (two ? 1 : 0);
    }
    return (std::uint64_t{zeros + 1} << bits) - fraction;
}

// The scores of the nodes for a slot. The higher score wins; among equal ones the lower node number wins.
class RendezvousScores {
public:
    explicit RendezvousScores(const NodeList& nodes) {
        for (const NodeSpec& node : nodes) {
            capacities_.push_back(node.capacity);
            weighted_ = weighted_ || node.capacity != capacities_.front();
        }
    }

    // The score is -w / log u: the probability of winning is proportional to the weight w. With equal weights the
    // random number alone gives the same order.
    std::pair<double, std::uint64_t> score(ShardId slot, std::uint32_t node) const noexcept {
        const std::uint64_t score = mix(mix(slot), node);
        return {weighted_ ? capacities_[node] / static_cast<double>(minus_log2(score)) : 0, score};
    }

    // A node with a lower random number and no higher capacity cannot win, so its logarithm is not needed.
    NodeId best(ShardId slot) const noexcept {
        std::uint32_t best = 0;
        auto most = score(slot, 0);
        for (std::uint32_t node = 1; node < capacities_.size(); ++node) {
            if (capacities_[node] <= capacities_[best] && mix(mix(slot), node) <= most.second) continue;
            if (const auto drawn = score(slot, node); drawn > most) {
                best = node;
                most = drawn;
            }
        }
        return NodeId{best};
    }

    void sort(ShardId slot, std::vector<NodeId>& order) const {
        std::vector<std::pair<std::pair<double, std::uint64_t>, NodeId>> scores;
        for (std::uint32_t node = 0; node < capacities_.size(); ++node)
            scores.emplace_back(score(slot, node), NodeId{node});
        std::sort(scores.begin(), scores.end(), [](const auto& a, const auto& b) {
            return a.first != b.first ? a.first > b.first : a.second < b.second;
        });
        order.clear();
        for (const auto& lot : scores) order.push_back(lot.second);
    }

private:
    std::vector<double> capacities_{};
    bool weighted_ = false;
};

} // namespace detail

// The owners of Q fixed slots are computed when the map is built, which takes slots times nodes steps; then a key costs
// one table access. A preference list computes and sorts the scores again. A node that joins or leaves at the end of
// the list, or changes its capacity, moves only its own slots.
// Thaler and Ravishankar, Using name-based mappings to increase hit rates, 1998; weights as Schindelhauer and
// Schomaker, Weighted distributed hash tables, 2005.
// Provides: sharded. Needs: nothing.
template <std::size_t Q = 16384>
struct Rendezvous {
    struct Options {
        NodeList nodes{}; // empty: 3 nodes, or as many as there are replicas
    };

    static constexpr Slot slot = Slot::partition;
    static constexpr std::string_view name = "partition::Rendezvous";
    static constexpr std::string_view format = "rendezvous";
    static constexpr Capabilities provides{Capability::sharded};
    static constexpr Capabilities needs{};

    static Result<void> validate(const Options& options) {
        return detail::check_slots("partition::Rendezvous", options.nodes, Q);
    }

    class Map {
    public:
        static constexpr bool ordered = false;

        explicit Map(const Options& options, std::size_t replication_factor = 1)
            : topology_(options.nodes, std::max<std::size_t>(replication_factor, 3), replication_factor),
              scores_(topology_.nodes()),
              owners_(detail::owners_of_slots(Q, [this](ShardId at) { return scores_.best(at); })) {}

        ShardId shard_of(Bytes key) const noexcept { return detail::slot_of<Q>(key); }
        std::size_t shards() const noexcept { return Q; }
        const NodeList& nodes() const noexcept { return topology_.nodes(); }
        NodeId owner(ShardId shard) const noexcept { return NodeId{owners_[shard]}; }
        void preference_list(ShardId shard, std::vector<NodeId>& order) const {
            scores_.sort(shard, order);
            topology_.spread_over_racks(order);
        }
        PlacementVersion placement_version() const noexcept { return 1; }
        std::string layout() const {
            return "rendezvous/" + std::to_string(Q) + "/" + detail::text_of(topology_.nodes());
        }

    private:
        detail::Topology topology_;
        detail::RendezvousScores scores_;
        std::vector<std::uint16_t> owners_;
    };
};

} // namespace kvilt::partition
