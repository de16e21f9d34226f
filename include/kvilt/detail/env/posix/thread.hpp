// A thread on Linux or macOS.
#pragma once

#include <kvilt/detail/core/platform.hpp>

#include <csignal>
#include <functional>
#include <optional>
#include <pthread.h>

namespace kvilt::inline KVILT_ABI::detail {

// Unlike std::thread, reports a failure to start without an exception, which would end a program that was compiled with
// -fno-exceptions. A thread must be joined or detached exactly once.
class PosixThread {
public:
    // Blocks all signals on the new thread, so that they are delivered to the program's own threads. Returns nothing if
    // the thread cannot be created.
    KVILT_DECL static std::optional<PosixThread> start(std::function<void()> run);
    static PosixThread current() noexcept {
        PosixThread thread;
        thread.handle_ = ::pthread_self();
        return thread;
    }

    bool is_current() const noexcept { return ::pthread_equal(handle_, ::pthread_self()) != 0; }
    void join() const noexcept { ::pthread_join(handle_, nullptr); }
    void detach() const noexcept { ::pthread_detach(handle_); }

private:
    pthread_t handle_{};
};

} // namespace kvilt::inline KVILT_ABI::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/env/posix/thread.ipp>
#endif
