// Tracks writes that are visible but not yet durable, so that a read can sync before returning one.
#pragma once

#include <kvilt/core/threads.hpp>

#include <array>
#include <cstddef>
#include <cstdint>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Keys are hashed to slots. A writer increments its slot before the write becomes visible, and decrements it once the
// write is durable, but not after a failed sync. A reader that sees the write and then checks the slot therefore finds
// it counted. Thread-safe under threads::Many.
template <ThreadsTag Threads>
class UnsyncedWrites {
public:
    static constexpr std::size_t every_slot = 256;

    // `key` is any hash of the key.
    static std::size_t slot_of(std::size_t key) noexcept { return key % every_slot; }

    void begin(std::size_t slot) noexcept {
        count_.fetch_add(1);
        slots_[slot].fetch_add(1);
    }
    void end(std::size_t slot) noexcept {
        slots_[slot].fetch_sub(1);
        count_.fetch_sub(1);
    }

    bool any() const noexcept { return count_.load() != 0; }
    bool any_in(std::size_t slot) const noexcept { return slots_[slot].load() + slots_[every_slot].load() != 0; }

private:
    template <class T>
    using Atomic = typename Threads::template Atomic<T>;

    Atomic<std::uint64_t> count_{0};
    std::array<Atomic<std::uint32_t>, every_slot + 1> slots_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
