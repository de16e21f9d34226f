// Definitions for thread.hpp.
#pragma once

#include <kvilt/detail/env/os/target.hpp>
#include <kvilt/detail/env/posix/thread.hpp>

#include <utility>

namespace kvilt::inline KVILT_ABI::detail {

KVILT_DECL std::optional<PosixThread> PosixThread::start(std::function<void()> run) {
    auto* const task = new std::function<void()>(std::move(run));
    const auto run_task = [](void* given) noexcept -> void* {
        auto* const own = static_cast<std::function<void()>*>(given);
        (*own)();
        delete own;
        return nullptr;
    };
    sigset_t all;
    sigset_t before;
    sigfillset(&all); // no leading ::, because this is a macro on macOS
    ::pthread_sigmask(SIG_SETMASK, &all, &before);
    PosixThread thread;
    pthread_attr_t attributes;
    ::pthread_attr_init(&attributes);
#ifdef KVILT_MACOS
    ::pthread_attr_setstacksize(&attributes, std::size_t{8} << 20); // as on Linux; the default is 512 KiB
#endif
    const int error = ::pthread_create(&thread.handle_, &attributes, run_task, task);
    ::pthread_attr_destroy(&attributes);
    ::pthread_sigmask(SIG_SETMASK, &before, nullptr);
    if (error == 0) return thread;
    delete task;
    return std::nullopt;
}

} // namespace kvilt::inline KVILT_ABI::detail
