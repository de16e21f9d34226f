// Finds the module whose Process and ThreadState everyone uses.
#pragma once

#include <kvilt/detail/core/process/process.hpp>
#include <kvilt/detail/env/os/first_copy.hpp>

#include <type_traits>

namespace kvilt::inline KVILT_ABI::detail {

static_assert(std::is_trivially_destructible_v<Process> && std::is_trivially_destructible_v<ThreadState>);

KVILT_DECL const Beacon& find_first_beacon(const Beacon& constant, const Beacon& in_thread) noexcept {
    return os::find_first_copy(constant, in_thread);
}

KVILT_DECL ThreadState& ThreadState::find(ThreadState*& found) noexcept {
    found = &ThisModule::first_beacon().thread();
    if (found->id == 0) {
        Process& process = Process::current();
        found->id = process.last_thread_id.fetch_add(1, std::memory_order_relaxed) + 1;
        found->scopes = &process.scopes[found->id % std::extent_v<decltype(process.scopes)>];
    }
    return *found;
}

} // namespace kvilt::inline KVILT_ABI::detail
