// Starts the fork counter that fork_guard.hpp relies on.
#pragma once

#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/core/process/access_flag.hpp>
#include <kvilt/detail/env/fork_guard.hpp>
#include <kvilt/detail/env/os/process_events.hpp>

namespace kvilt::inline KVILT_ABI::detail {

// Starts counting forks. Only the first call in each shared library installs a fork handler. Throws std::bad_alloc if
// that failed.
inline void count_forks() {
    static Process& process = Process::current();
    static const bool registered = os::at_fork(nullptr, nullptr, [] {
        ++process.forks;
        AccessFlag::count_fork(process);
        process.creating.unlock(); // its owner does not exist in the child
    });
    if (!registered) throw_bad_alloc();
}

} // namespace kvilt::inline KVILT_ABI::detail
