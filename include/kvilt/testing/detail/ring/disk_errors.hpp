// The errors that a simulated node's disk returns. See docs/design/testing.md.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/env/message.hpp>
#include <kvilt/testing/memory_world.hpp>
#include <kvilt/testing/sim/nemesis.hpp>

#include <algorithm>

/// @cond
namespace kvilt::inline KVILT_ABI::testing::sim::detail {

// The active faults of one disk, which outlast restarts of its node. Not thread-safe.
class DiskErrors {
public:
    bool any() const noexcept { return !active_.empty(); }
    void apply(const FaultStep& step) {
        step.starts ? active_.push_back(step.fault) : void(std::erase(active_, step.fault));
    }

    // Replaces the faults of `world`.
    void inject_into(MemoryWorld& world) const {
        using enum CallKind;
        const auto fail = [&](int code, std::initializer_list<CallKind> kinds, std::uint64_t bytes_done = 0) {
            for (const CallKind kind : kinds)
                world.inject({.kind = kind, .os_code = code, .for_ever = true, .bytes_done = bytes_done});
        };
        world.clear_faults();
        for (const Fault& fault : active_) {
            const auto amount = static_cast<std::uint64_t>(fault.amount);
            if (fault.kind == Fault::Kind::read_only_disk)
                fail(os::read_only_disk, {create, write, sync, resize, reserve, remove, rename, link, sync_directory});
            if (fault.kind == Fault::Kind::full_disk) fail(os::no_space, {create, reserve, link});
            if (fault.kind == Fault::Kind::full_disk && amount % 2 == 0) fail(os::no_space, {write}, amount % 64);
            if (fault.kind != Fault::Kind::failing_disk) continue;
            if (amount % 3 == 0) world.inject({.for_ever = true});
            if (amount % 3 == 1) fail(os::device_error, {sync});
            if (amount % 3 == 2) fail(os::device_error, {write}, 1_MiB); // the data arrives in spite of the error
        }
    }

    // Returns whether the request runs into a bad block. This is decided outside the engine, because a simulated node
    // has so little data that it would read all of it from memory.
    bool hits_bad_block(const Message& request) const {
        return std::any_of(active_.begin(), active_.end(), [&](const Fault& fault) {
            using enum MessageKind;
            if (fault.kind != Fault::Kind::corrupt_disk) return false;
            const MessageKind kind = request.kind;
            if (kind == read || kind == update || kind == write)
                return checksum64(request.key, static_cast<std::uint64_t>(fault.amount)) % 3 != 0;
            if (kind == read_catch_up) return !request.payload.empty(); // recent writes are in memory
            return kind == read_page || kind == keys || kind == list_tombstones;
        });
    }

private:
    Faults active_{};
};

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
/// @endcond
