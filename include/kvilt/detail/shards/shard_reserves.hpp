// Looks after the reserved disk space of all shards together. An engine allocates its reserve when it is written to.
// But to open or to erase a range on a full disk, a store needs every shard, including the idle ones.
#pragma once

#include <kvilt/detail/engine/engine.hpp>

#include <memory>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::shards {

// Gives the smallest reserve to every shard whose disk has `free_bytes_min` free, as far as it fits. The caller holds
// no lock of a shard.
template <class P>
    requires P::durable
void allocate_reserves(const std::vector<std::unique_ptr<engine::Engine<P>>>& shards, std::size_t free_bytes_min) {
    std::vector<engine::State<P>*> with_room;
    for (const auto& shard : shards) {
        engine::State<P>& state = shard->state();
        const auto free = state.disk.free_bytes();
        if (!state.options.read_only && state.options.log.spare_bytes_max != 0 && free && *free >= free_bytes_min)
            with_room.push_back(&state);
    }
    for (const std::size_t divisor : {2U, 1U}) // the first round leaves something for the last shards
        for (engine::State<P>* const state : with_room) {
            const detail::MutexLock lock(state->writer);
            engine::ReservedSpace file; // the engine's own object would take a sparse file for allocated
            file.adopt(state->disk);
            file.refill(engine::ReservedSpace::bytes_for_erases(0) / divisor, state->disk);
        }
}

// Does nothing if space is scarce, because the shards that reclaim space then need it more.
template <class P>
    requires P::durable
void allocate_reserves(const std::vector<std::unique_ptr<engine::Engine<P>>>& shards) {
    allocate_reserves<P>(shards, 2 * shards.size() * engine::ReservedSpace::bytes_for_erases(0));
}

} // namespace kvilt::inline KVILT_ABI::detail::shards
