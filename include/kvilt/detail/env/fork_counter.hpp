// Starts the fork counter that fork_guard.hpp relies on. Locking a directory normally starts it, but remote stores lock
// no directory and still need to protect their connections.
#pragma once

#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/env/fork_guard.hpp>

#include <pthread.h>

namespace kvilt::detail {

// Starts counting forks. Only the first call installs the fork handler. Throws std::bad_alloc if that failed.
inline void count_forks() {
    static const int registered = ::pthread_atfork(nullptr, nullptr, [] { forks.fetch_add(1); });
    if (registered != 0) throw_bad_alloc();
}

} // namespace kvilt::detail
