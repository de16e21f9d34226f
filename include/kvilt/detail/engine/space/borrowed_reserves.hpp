// Lends the reserves of a store's engines to an attempt to resume, and takes them back afterwards.
#pragma once

#include <kvilt/detail/engine/state.hpp>

#include <algorithm>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// 1. An attempt that is known not to fit releases nothing, because another program could take the space.
// 2. Whether the attempt succeeds or fails, each reserve then regains as much of its size as the disk allows. This
//    comes before the store accepts writes, since reclaiming space for them may need the reserves.
// 3. Space that the attempt cannot give back never comes from the part of a reserve that the next open needs.
//
// The caller holds no writer lock.
template <class P>
    requires P::durable
class BorrowedReserves {
public:
    // Calls `attempt()`, which runs rewrite_log() on `engines`, unless that is unsafe or unlikely to fit.
    template <class Attempt>
    [[KVILT_COLD]] static Result<void> lend(const std::vector<State<P>*>& engines, Attempt attempt) {
        BorrowedReserves reserves;
        for (State<P>* const state : engines) KVILT_TRY(reserves.add(*state));
        KVILT_TRY(reserves.allocate_shortfall());
        auto done = reserves.release();
        if (done) done = attempt();
        reserves.restore();
        return done;
    }

private:
    static constexpr std::size_t working_bytes = 128_KiB; // for a manifest and the next segment

    struct Part {
        State<P>* state;
        std::size_t held_bytes = 0;
        std::size_t lasting_bytes = 0;             // a replaced file keeps its space while it is mapped
        std::size_t passing_bytes = working_bytes; // the most that is needed beside that at one time
    };

    Result<void> add(State<P>& state) {
        KVILT_TRY(state.check_present());
        const detail::MutexLock lock(state.writer);
        state.free_ready();
        ReservedSpace::remove_spares(*state.log);
        ReservedSpace file; // the engine's own object would take a sparse file for allocated
        file.adopt(state.disk);
        Part& part = parts_.emplace_back(Part{&state, std::max(file.bytes(), state.reserved_space.bytes())});
        for (const SegmentNumber number : state.log->segments_to_rewrite()) {
            const std::size_t copy = round_up(state.log->used_bytes(number), 4_KiB) + 4_KiB;
            if (state.log->maps_files())
                part.lasting_bytes += copy;
            else
                part.passing_bytes = std::max(part.passing_bytes, copy);
        }
        return {};
    }

    // Allocates what all reserves together lack, on the disk of the engine that needs the most.
    Result<void> allocate_shortfall() const {
        const Part* largest = &parts_.front();
        std::size_t lasting = 0;
        std::size_t held = 0;
        std::size_t kept = 0; // invariant 3
        for (const Part& part : parts_) {
            lasting += part.lasting_bytes;
            held += part.held_bytes;
            kept += std::min(part.held_bytes, working_bytes / 4 * 3);
            if (needed_bytes(part) > needed_bytes(*largest)) largest = &part;
        }
        const std::size_t needed = lasting + std::max(largest->passing_bytes, kept);
        if (needed <= held) return {};
        State<P>& state = *largest->state;
        const std::size_t free = state.disk.free_bytes().value_or(0);
        for (const Part& part : parts_) // the sums mean nothing if the shards are on different disks
            if (part.state != &state && part.state->disk.free_bytes().value_or(0) >= free + needed - held) return {};
        const detail::MutexLock lock(state.writer);
        return allocate(state, largest->held_bytes + needed - held);
    }

    // Also checks each engine by itself, because the shards may be on different disks, and a reserve may be sparse.
    Result<void> release() const {
        for (const Part& part : parts_) {
            const detail::MutexLock lock(part.state->writer);
            part.state->reserved_space.adopt(part.state->disk); // it may have its second name
            part.state->reserved_space.shrink(0, part.state->disk);
        }
        for (const Part& part : parts_) {
            State<P>& state = *part.state;
            const detail::MutexLock lock(state.writer);
            const auto fits = allocate(state, needed_bytes(part));
            state.reserved_space.shrink(0, state.disk);
            KVILT_TRY(fits);
            // The kernel may have dropped mapped pages that it failed to write.
            for (const SegmentNumber number : state.log->segments_to_rewrite())
                KVILT_TRY(state.log->verify_frames({number, 0}));
        }
        return {};
    }

    // The first rounds leave something for the last shards.
    void restore() const {
        for (const std::size_t bytes_max : {working_bytes / 2, working_bytes, SpaceManager::unlimited})
            for (const Part& part : parts_) {
                const detail::MutexLock lock(part.state->writer);
                part.state->reserved_space.refill(std::min(part.held_bytes, bytes_max), part.state->disk);
            }
    }

    static std::size_t needed_bytes(const Part& part) noexcept { return part.lasting_bytes + part.passing_bytes; }
    static Result<void> allocate(State<P>& state, std::size_t bytes) KVILT_REQUIRES(writer_lock) {
        return state.reserved_space.template reserve<P::keeps_history>(bytes, state.disk, *state.log);
    }

    std::vector<Part> parts_;
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
