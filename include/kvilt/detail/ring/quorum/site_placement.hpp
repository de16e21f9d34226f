// Replica placement for a multi-leader ring, in which each site accepts writes independently.
// docs/decisions/0048-replicate-across-sites-with-a-local-quorum-at-each.md
#pragma once

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/ring/protocol/coordinator.hpp>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Each shard has the same number of replicas at every site, listed site by site. Sites are numbered in order of first
// appearance in the node list. Within a site, replicas are chosen in preference order, in different racks where
// possible.
template <PartitionPolicy Partition, std::size_t sites>
class SitePlacement : public ShardPlacement<Partition> {
public:
    using Base = ShardPlacement<Partition>;
    using typename Base::Map;

    SitePlacement(const Map& map, std::size_t copies) : SitePlacement(map, copies, number_sites(map.nodes())) {}

    // `default_site` names the site of coordinators that are not nodes. If it is empty, they belong to site 0.
    std::size_t site_of(NodeId node, const std::string& default_site = {}) const noexcept {
        if (node.number < site_of_.size()) return site_of_[node.number];
        std::uint32_t number = 0;
        for (const NodeSpec& spec : this->map().nodes()) {
            if (spec.site == default_site) return site_of_[number];
            ++number;
        }
        return 0;
    }

private:
    SitePlacement(const Map& map, std::size_t copies, std::vector<std::size_t> site_of)
        : Base(map, copies, choose_replicas(map, copies / sites, site_of)), site_of_(std::move(site_of)) {}

    static std::vector<std::size_t> number_sites(const NodeList& nodes) {
        std::vector<std::string> known;
        std::vector<std::size_t> numbers;
        for (const NodeSpec& node : nodes) {
            const auto at = std::find(known.begin(), known.end(), node.site);
            numbers.push_back(static_cast<std::size_t>(at - known.begin()));
            if (at == known.end()) known.push_back(node.site);
        }
        return numbers;
    }

    static std::vector<NodeId> choose_replicas(const Map& map, std::size_t replicas_per_site,
                                               const std::vector<std::size_t>& site_of) {
        std::vector<NodeId> replicas, order;
        for (ShardId shard = 0; shard < map.shards(); ++shard) {
            map.preference_list(shard, order);
            for (std::size_t site = 0; site < sites; ++site) {
                const auto first = static_cast<std::ptrdiff_t>(replicas.size());
                for (std::size_t count = 0; count < replicas_per_site; ++count) {
                    const auto in_rack = [&](NodeId node) {
                        return std::count_if(replicas.begin() + first, replicas.end(), [&](NodeId replica) {
                            return map.nodes()[replica].rack == map.nodes()[node].rack;
                        });
                    };
                    NodeId best = no_node;
                    for (const NodeId node : order)
                        if (site_of[node.number] == site &&
                            std::find(replicas.begin() + first, replicas.end(), node) == replicas.end() &&
                            (best == no_node || in_rack(node) < in_rack(best)))
                            best = node;
                    KVILT_ASSERT(best != no_node); // MultiLeader::check_sites
                    replicas.push_back(best);
                }
            }
        }
        return replicas;
    }

    std::vector<std::size_t> site_of_; // indexed by node number
};

template <PartitionPolicy Partition, ReplicationPolicy Replication>
    requires(sites_of<Replication> > 1)
struct PlacementOf<Partition, Replication> {
    using type = SitePlacement<Partition, sites_of<Replication>>;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
