// The consistency levels at which a ring reads and writes its catalogue, whatever its default level is.
// docs/decisions/0087-treat-a-rings-own-directory-as-a-cache.md
#pragma once

#include <kvilt/core/consistency_level.hpp>
#include <kvilt/replication/concept.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// A stale row harms one reader, but a stale catalogue entry that is written back makes rows unreadable for good.
struct MetadataLevels {
    ConsistencyLevel read = ConsistencyLevel::standard;
    ConsistencyLevel write = ConsistencyLevel::standard;
    // Whether to try ConsistencyLevel::all first.
    bool reads_try_all = false;
    bool writes_try_all = false;

    // An entry that only one of two replicas has would be discarded by a failover, or overwritten by the other replica.
    // Vector clocks keep both versions instead.
    template <class Ring>
    static constexpr bool needs_both_replicas =
        Ring::Replication::replication_factor == 2 && Ring::Conflict::total_order;
    static constexpr const char* both_replicas_advice =
        "; creating, changing or dropping a map or table needs both replicas of its catalogue entry: start or rebuild "
        "the nodes that health() reports, and try again";

    template <class Ring>
    static MetadataLevels of(bool all_replicas_are_alive,
                             [[maybe_unused]] const typename Ring::Replication::Options& options) {
        using R = typename Ring::Replication;
        constexpr bool reads_see_writes = R::provides.has(Capability::reads_see_writes);
        // Releases before 0.16.0, and fallback nodes, may have left the latest entry on a single replica.
        MetadataLevels levels{.reads_try_all = all_replicas_are_alive && !reads_see_writes && !Ring::has_leader};
        if constexpr (needs_both_replicas<Ring>) {
            levels.write = ConsistencyLevel::all;
        } else if constexpr (R::replication_factor < 3 || sites_of<R> > 1) {
            levels.writes_try_all = all_replicas_are_alive; // a quorum would make every disk or site indispensable
        } else {
            if (!reads_see_writes) levels.read = ConsistencyLevel::quorum;
            levels.write = ConsistencyLevel::quorum;
            if constexpr (!Ring::has_leader) // R may rely on a larger W
                if (2 * detail::standard_writes<R>(options) > R::replication_factor)
                    levels.write = ConsistencyLevel::standard;
        }
        return levels;
    }
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
