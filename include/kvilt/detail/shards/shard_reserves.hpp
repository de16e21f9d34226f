// Looks after the reserved disk space of all shards together. An engine allocates its reserve when it is written to.
// But to open or to erase a range on a full disk, a store needs every shard, including the idle ones.
#pragma once

#include <kvilt/detail/engine/engine.hpp>

#include <memory>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::shards {

// It uses the files through temporary ReservedSpace objects. If an engine's own object adopted a sparse file, the
// engine would take it for allocated. The caller holds no lock of a shard.
template <class P>
    requires P::durable
class ShardReserves {
public:
    using Sizes = std::vector<std::size_t>; // in bytes, one for each shard

    explicit ShardReserves(const std::vector<std::unique_ptr<engine::Engine<P>>>& shards) noexcept : shards_(shards) {}

    Sizes sizes() const {
        Sizes held;
        for (const auto& shard : shards_) {
            const detail::MutexLock lock(shard->state().writer);
            engine::ReservedSpace file;
            file.adopt(shard->state().disk);
            held.push_back(file.bytes());
        }
        return held;
    }

    // Gives every shard the smallest reserve, unless space is scarce. The shards that reclaim space then need it more.
    void allocate() const { refill(smallest(2 * shards_.size() * engine::ReservedSpace::bytes_for_erases(0))); }

    // Like allocate(), for a store that has been closed and so has no other use for scarce space.
    void allocate_closed() const { refill(smallest(0)); }

    // Grows the reserves as far as the disk allows. The first round leaves something for the last shards.
    void refill(const Sizes& wanted) const {
        for (const std::size_t divisor : {2U, 1U})
            for (std::size_t shard = 0; shard < shards_.size(); ++shard) {
                if (wanted[shard] == 0) continue;
                engine::State<P>& state = shards_[shard]->state();
                const detail::MutexLock lock(state.writer);
                engine::ReservedSpace file;
                file.adopt(state.disk);
                file.refill(wanted[shard] / divisor, state.disk);
            }
    }

private:
    Sizes smallest(std::size_t free_bytes_min) const {
        Sizes wanted;
        for (const auto& shard : shards_) {
            const engine::State<P>& state = shard->state();
            const auto free = state.disk.free_bytes();
            const bool may_reserve = !state.options.read_only && state.options.log.spare_bytes_max != 0 && free;
            wanted.push_back(may_reserve && *free >= free_bytes_min ? engine::ReservedSpace::bytes_for_erases(0) : 0);
        }
        return wanted;
    }

    const std::vector<std::unique_ptr<engine::Engine<P>>>& shards_;
};

} // namespace kvilt::inline KVILT_ABI::detail::shards
