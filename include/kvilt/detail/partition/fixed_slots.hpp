// Code shared by the partition policies that have a fixed number of hash slots.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/partition/node_list.hpp>
#include <kvilt/partition/concept.hpp>
#include <kvilt/partition/topology.hpp>

#include <cstdint>
#include <vector>

namespace kvilt::inline KVILT_ABI::partition::detail {

inline constexpr std::size_t slots_max = std::size_t{1} << 20; // a 2 MiB slot table

// The hash is remixed first; see HashMod for the reason.
template <std::size_t Q>
ShardId slot_of(Bytes key) noexcept {
    static_assert(Q >= 1 && Q <= slots_max, "kvilt: the number of slots must be between 1 and 1,048,576.");
    return static_cast<ShardId>(mix(hash_key(key)) % Q);
}

// With fewer slots than nodes, some nodes would have no keys.
inline Result<void> check_slots(const char* policy, const NodeList& nodes, std::size_t slots) {
    KVILT_TRY(check_node_list(policy, nodes));
    if (nodes.size() <= slots) return {};
    return failure(Errc::invalid_option, policy,
                   std::to_string(nodes.size()) + " nodes share " + std::to_string(slots) +
                       " slots: give the policy more slots, ideally a few hundred per node");
}

} // namespace kvilt::inline KVILT_ABI::partition::detail
