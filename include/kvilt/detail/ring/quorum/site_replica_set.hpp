// The replicas of one key in a ring with several sites, from the viewpoint of the coordinator's site.
// docs/decisions/0048-replicate-across-sites-with-a-local-quorum-at-each.md
#pragma once

#include <kvilt/detail/ring/quorum/replica_set.hpp>
#include <kvilt/replication/concept.hpp>

#include <algorithm>
#include <array>
#include <span>
#include <string>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Local replicas come first. Depending on the consistency level, the quorum is required either at the local site only
// or at every site. A read asks only the sites that count; a write goes to all of them.
template <ReplicationPolicy R, bool reads>
class SiteReplicaSet : public ReplicaSet<R::replication_factor> {
public:
    using Base = ReplicaSet<R::replication_factor>;
    using typename Base::State;
    using typename Base::Target;

    template <class Coordinator>
    SiteReplicaSet(const Coordinator& coordinator, ShardId shard, ConsistencyLevel level)
        : Base(local_site_first(coordinator, shard)),
          counted_(R::asks_every_site(level) ? R::replication_factor : replicas_per_site) {}

    std::span<Target> targets() noexcept {
        return std::span<Target>(Base::targets()).first(reads ? counted_ : R::replication_factor);
    }

    template <class Coordinator>
    std::size_t count_alive(const Coordinator& coordinator) {
        Base::count_alive(coordinator);
        return least([](const Target& target) { return target.alive; });
    }
    // Returns the minimum number of answers over the sites that count. Ignores the argument, which is the total.
    std::size_t counted(std::size_t) noexcept {
        return least([](const Target& target) { return target.state == State::answered; });
    }
    // Cross-site requests are slow, so they go to all replicas at once.
    std::size_t to_ask(std::size_t needed) const noexcept { return counted_ == replicas_per_site ? needed : counted_; }

    std::string describe() const {
        return std::to_string(replicas_per_site) + " replicas of the key at " +
               (counted_ == replicas_per_site ? "the coordinator's site" : "one of the sites");
    }

private:
    static constexpr std::size_t replicas_per_site = R::replication_factor / R::sites;

    template <class Coordinator>
    static std::array<NodeId, R::replication_factor> local_site_first(const Coordinator& coordinator, ShardId shard) {
        const auto& placement = coordinator.placement();
        const std::span<const NodeId> replicas = placement.replicas(shard);
        const std::size_t own =
            placement.site_of(coordinator.self(), coordinator.replication().site) * replicas_per_site;
        std::array<NodeId, R::replication_factor> order;
        std::rotate_copy(replicas.begin(), replicas.begin() + static_cast<std::ptrdiff_t>(own), replicas.end(),
                         order.begin());
        return order;
    }

    // Returns the minimum, over the sites that count, of the number of replicas that satisfy `has`.
    template <class Has>
    std::size_t least(Has has) noexcept {
        std::size_t least = replicas_per_site;
        for (auto site = Base::targets().begin(); site != Base::targets().begin() + counted_; site += replicas_per_site)
            least = std::min(least, static_cast<std::size_t>(std::count_if(site, site + replicas_per_site, has)));
        return least;
    }

    std::size_t counted_; // number of leading targets that count toward the quorum
};

template <ReplicationPolicy R>
    requires(sites_of<R> > 1)
struct ReplicaSetsOf<R> {
    using ForRead = SiteReplicaSet<R, true>;
    using ForWrite = SiteReplicaSet<R, false>;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
