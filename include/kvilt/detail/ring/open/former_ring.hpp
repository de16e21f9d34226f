// Opens the directory of a ring whose nodes or number of replicas are others than this program would choose.
#pragma once

#include <kvilt/detail/engine/store_directory.hpp>
#include <kvilt/detail/ring/ring_nodes.hpp>

#include <string>
#include <utility>

namespace kvilt::cluster {

// Like engine::open_store_directory. If the user names no nodes, `partition` and the formats in `options` get those
// that the ring was made with: the default depends on the number of replicas.
template <class Ring>
Result<bool> open_ring_directory(engine::StoreDirectory& disk, engine::EngineOptions<typename Ring::P>& options,
                                 typename Ring::Partition::Options& partition) {
    Result<bool> known = engine::open_store_directory(disk, options);
    if constexpr (copies_can_change<Ring>) {
        if (known || !disk.manifest) return known;
        constexpr const char* layout = "partition layout";
        for (auto& [slot, format] : options.formats)
            for (const auto& [stored_slot, stored] : disk.manifest->state().formats)
                if (slot == layout && stored_slot == layout)
                    if (auto nodes = Ring::Partition::Map::nodes_of(stored)) {
                        if (nodes->size() != partition.nodes.size() && !partition.nodes.empty())
                            return failure(Errc::incompatible, "open store",
                                           disk.directory + " was made with " + std::to_string(nodes->size()) +
                                               " nodes, and this program names " +
                                               std::to_string(partition.nodes.size()) +
                                               ": leave .nodes out. More nodes join() while the store is open");
                        if (!partition.nodes.empty()) return known;
                        partition.nodes = std::move(*nodes);
                        format = stored;
                    }
        KVILT_TRY(engine::compare_formats(disk, options.formats));
        return true;
    }
    return known;
}

// As the partition policy has placed the shards when the ring was made, with so many replicas.
template <class Ring>
typename Ring::Placement first_placement(const NodeList& nodes, std::size_t copies) {
    typename Ring::Partition::Options partition;
    partition.nodes = nodes;
    return {typename Ring::Partition::Map(partition, copies), copies};
}

} // namespace kvilt::cluster
