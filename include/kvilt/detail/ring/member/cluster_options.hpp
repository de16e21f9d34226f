// The combined options of all policies of a ring.
#pragma once

#include <kvilt/detail/engine/policies.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// The options of a replicated store, regrouped for the ring's internals. Store builds this from its own options.
template <class Ring>
struct ClusterOptions {
    engine::OptionsOf<typename Ring::P> engine{};      // The storage options for each node's engine.
    typename Ring::Partition::Options partition{};     // The options of the partition policy, including the node list.
    typename Ring::Replication::Options replication{}; // The options of the replication policy.
    typename Ring::Conflict::Options conflict{};       // The options of the conflict policy.
    bool monitored = false;                            // Whether the store is Monitored.
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
