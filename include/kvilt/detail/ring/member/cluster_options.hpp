// The combined options of all policies of a ring.
#pragma once

#include <kvilt/detail/engine/policies.hpp>
#include <kvilt/detail/ring/member/ring_nodes.hpp>
#include <kvilt/detail/ring/node/replica_store.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// The options of a replicated store, regrouped for the ring's internals. Store builds this from its own options.
template <class Ring>
struct ClusterOptions {
    engine::OptionsOf<typename Ring::P> engine{};      // The storage options for each node's engine.
    typename Ring::Partition::Options partition{};     // The options of the partition policy, including the node list.
    typename Ring::Replication::Options replication{}; // The options of the replication policy.
    typename Ring::Conflict::Options conflict{};       // The options of the conflict policy.
    bool monitored = false;                            // Whether the store is Monitored.

    RingTraits traits() const {
        using R = typename Ring::Replication;
        RingTraits traits{.has_threads = Ring::Threads::many,
                          .is_on_disk = Ring::P::on_disk,
                          .has_tables = Ring::P::tables,
                          .has_leader = Ring::has_leader,
                          .members_can_change = members_can_change<Ring>,
                          .has_deadlines = HasDeadlines<typename Ring::Conflict>,
                          .marks_first_ttl = marks_first_ttl<typename Ring::Conflict>,
                          .syncs_clock = Ring::has_leader || Ring::P::durable,
                          .reads_see_writes = R::provides.has(Capability::reads_see_writes),
                          .copies = R::replication_factor,
                          .write = R::write_plan(ConsistencyLevel::standard, replication).value_or(WritePlan()),
                          .read = R::read_plan(ConsistencyLevel::standard, replication).value_or(ReadPlan())};
        traits.logs_changes = ReplicaStore<typename Ring::P>::logs_changes;
        if constexpr (!Ring::has_leader && members_can_change<Ring> && Ring::P::on_disk &&
                      Ring::Placement::replication_factor_can_change)
            traits.nodes_of = [](std::string_view layout) -> std::optional<NodeList> {
                return Ring::Partition::Map::nodes_of(layout);
            };
        if constexpr (requires { replication.slow_disks; }) traits.slow_disks = replication.slow_disks;
        if constexpr (requires { replication.maintenance; }) traits.maintenance = replication.maintenance;
        if constexpr (requires { replication.drop_replicas; }) traits.may_drop_replicas = replication.drop_replicas;
        return traits;
    }
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
