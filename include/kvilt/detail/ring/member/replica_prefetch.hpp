// Prefetches a key in all replicas at once, so that the cache misses of in-process nodes overlap.
#pragma once

#include <kvilt/detail/engine/read/prefetch_lookup.hpp>
#include <kvilt/detail/ring/member/node_slot.hpp>
#include <kvilt/detail/ring/node/stored_key.hpp>

#include <array>
#include <optional>
#include <span>

namespace kvilt::inline KVILT_ABI::detail::ring {

// The lookup in one replica. The node cannot be closed while this object exists.
template <class P>
class ReplicaPrefetch {
public:
    template <class Ring>
    void begin(NodeSlot<Ring>& node_slot, Bytes stored_key, engine::LookupPurpose purpose) {
        guard_.emplace(node_slot.in_flight());
        if (*guard_) lookup_.emplace(node_slot.member()->engine(), stored_key, purpose);
    }
    bool step() { return lookup_ && lookup_->step(); }

private:
    std::optional<InFlightCalls::GuardOf<typename P::Threads>> guard_{};
    std::optional<engine::PrefetchLookup<typename P::Storage>> lookup_{};
};

// `replicas` has at most `max` elements. Only warms the caches.
template <class Ring, std::size_t max, class Nodes>
void prefetch_replicas(const Nodes& nodes, std::span<const NodeId> replicas, const StoredKey& stored,
                       engine::LookupPurpose purpose) {
    std::array<ReplicaPrefetch<typename Ring::P>, max> lookups;
    for (std::size_t n = 0; n < replicas.size(); ++n) lookups[n].begin(nodes.slot(replicas[n]), stored, purpose);
    interleave(std::span<ReplicaPrefetch<typename Ring::P>>(lookups));
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
