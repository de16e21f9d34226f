// Reserves disk space for all shards together. An engine allocates its reserve when it is written to. But to open or to
// erase a range on a full disk, a store needs every shard, including the idle ones.
#pragma once

#include <kvilt/detail/engine/engine.hpp>

#include <memory>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::shards {

// Gives every shard the smallest reserve, unless space is scarce. The shards that reclaim space then need it more. The
// caller holds no lock of a shard.
template <class P>
    requires P::durable
void allocate_reserves(const std::vector<std::unique_ptr<engine::Engine<P>>>& shards) {
    const std::size_t smallest = engine::ReservedSpace::bytes_for_erases(0);
    std::vector<engine::State<P>*> with_room;
    for (const auto& shard : shards) {
        engine::State<P>& state = shard->state();
        const bool may_reserve = !state.options.read_only && state.options.log.spare_bytes_max != 0;
        if (may_reserve && state.disk.free_bytes().value_or(0) >= 2 * shards.size() * smallest)
            with_room.push_back(&state);
    }
    for (engine::State<P>* const state : with_room) {
        const detail::MutexLock lock(state->writer);
        engine::ReservedSpace file; // the engine's own object would take a sparse file for allocated
        file.adopt(state->disk);
        file.refill(smallest, state->disk);
    }
}

} // namespace kvilt::inline KVILT_ABI::detail::shards
