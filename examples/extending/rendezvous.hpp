// Rendezvous (highest random weight) hashing.
// A complete custom partition policy. It opens the stores that releases before 0.16.0 wrote with their built-in
// policy of this name, so its hashes and its layout text must not change.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/partition/concept.hpp>

#include <bit>
#include <utility>

namespace extending {

using namespace kvilt;
using namespace kvilt::ext;

// Returns -log2(u) in units of 2^-32, where u = (x | 1) / 2^64. Integer arithmetic makes the result identical on every
// machine.
inline std::uint64_t minus_log2(std::uint64_t x) noexcept {
    __extension__ using Wide = unsigned __int128;
    constexpr unsigned bits = 32;
    x |= 1;
    const auto zeros = static_cast<unsigned>(std::countl_zero(x));
    std::uint64_t mantissa = x << zeros; // in [1, 2), in units of 2^-63
    std::uint64_t fraction = 0;
    for (unsigned bit = 0; bit < bits; ++bit) {
        const auto square = static_cast<std::uint64_t>((Wide{mantissa} * mantissa) >> 64); // in units of 2^-62
        const bool two = square >> 63 != 0;
        mantissa = two ? square : square << 1;
        fraction = fraction << 1 | (two ? 1 : 0);
    }
    return (std::uint64_t{zeros + 1} << bits) - fraction;
}

// Keeps -ffast-math from multiplying by a reciprocal, which would round differently and could move keys.
inline double divide(double dividend, double divisor) noexcept {
    const volatile double opaque = divisor;
    const volatile double quotient = dividend / opaque;
    return quotient;
}

// Scores each node for a slot. The highest score wins, and ties go to the lower node number.
class RendezvousScores {
public:
    explicit RendezvousScores(const NodeList& nodes) {
        for (const NodeSpec& node : nodes) {
            capacities_.push_back(node.capacity);
            weighted_ = weighted_ || node.capacity != capacities_.front();
        }
    }

    // The score is -w / log u, where w is the node's weight and u is a pseudorandom number. This makes a node's chance
    // of winning proportional to its weight. If all weights are equal, the logarithm is skipped, because u alone ranks
    // the nodes in the same order.
    std::pair<double, std::uint64_t> score(ShardId slot, std::uint32_t node) const noexcept {
        const std::uint64_t score = mix(mix(slot), node);
        return {weighted_ ? divide(capacities_[node], static_cast<double>(minus_log2(score))) : 0, score};
    }

    // Returns the node with the highest score. A node can beat the best one so far only if it has a higher random
    // number or a higher capacity, so the logarithm is not computed for other nodes.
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

/// Assigns a fixed number of hash slots to nodes with weighted rendezvous hashing: every node gets a pseudorandom score
/// for each slot, and the highest score wins.
///
/// The owners are precomputed in O(slots * nodes) time, after which placing a key takes one table lookup. Adding or
/// removing a node at the end of the list, or changing a node's capacity, only moves slots to or from that node.
///
/// Sources: Thaler and Ravishankar, "Using Name-Based Mappings to Increase Hit Rates", 1998; Schindelhauer and
/// Schomaker, "Weighted Distributed Hash Tables", 2005.
///
/// @tparam Q The number of slots, from the number of nodes up to 1,048,576. More slots balance the nodes better, but
///   make the table slower to build.
template <std::size_t Q = 16384>
struct Rendezvous {
    /// The nodes of the store. Set them through the `.partition` field of the store's options.
    struct Options {
        /// The nodes of the store, at most 4,096. An empty list stands for three equal nodes, or one node per replica
        /// if the replication factor is higher.
        NodeList nodes{};
    };

    /// This policy fills the partition slot.
    static constexpr Slot slot = Slot::partition;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "extending::Rendezvous";
    /// The identifier of the on-disk format, which a store records at creation and checks on every open.
    static constexpr std::string_view format = "rendezvous";
    /// Keys are spread over several shards, with no order between shards.
    static constexpr Capabilities provides{Capability::sharded};

    /// Checks the options.
    /// @retval Errc::invalid_option There are more nodes than slots.
    static Result<void> validate(const Options& options) {
        if (options.nodes.size() <= Q) return {};
        return failure(Errc::invalid_option, "extending::Rendezvous", "there are more nodes than slots: raise Q");
    }

    /// A precomputed table of slot owners.
    class Map {
    public:
        /// Hashing does not preserve key order.
        static constexpr bool ordered = false;

        /// Builds the placement for `replication_factor` replicas of each key. The options must be valid.
        explicit Map(const Options& options, std::size_t replication_factor = 1)
            : topology_(options.nodes, std::max<std::size_t>(replication_factor, 3), replication_factor),
              scores_(topology_.nodes()) {
            for (ShardId at = 0; at < Q; ++at) owners_.push_back(scores_.best(at));
        }

        /// Returns the slot of `key`, which is its hash modulo `Q`.
        ShardId shard_of(Bytes key) const noexcept { return static_cast<ShardId>(mix(hash_key(key)) % Q); }
        /// Returns `Q`, because each slot is a shard.
        std::size_t shards() const noexcept { return Q; }
        /// Returns the configured nodes, or the default nodes if Options::nodes was empty.
        const NodeList& nodes() const noexcept { return topology_.nodes(); }
        /// Returns the node that holds the first replica of `shard`.
        NodeId owner(ShardId shard) const noexcept { return owners_[shard]; }

        /// Fills `order` with all nodes by descending score, adjusted to span sites and racks. Each call computes and
        /// sorts the scores again.
        void preference_list(ShardId shard, std::vector<NodeId>& order) const {
            scores_.sort(shard, order);
            topology_.spread_over_racks(order);
        }

        /// Returns the number of slots and the node list as text, which the store compares on every open.
        std::string layout() const { return "rendezvous/" + std::to_string(Q) + "/" + topology_.layout(); }

    private:
        partition::Topology topology_;
        RendezvousScores scores_;
        std::vector<NodeId> owners_{};
    };
};

} // namespace extending
