// Definitions for thread.hpp.
#pragma once

#include <kvilt/detail/env/thread.hpp>

#include <utility>

namespace kvilt::detail {

KVILT_DECL std::optional<Thread> Thread::start(std::function<void()> run) {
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
    Thread thread;
    const int error = ::pthread_create(&thread.handle_, nullptr, run_task, task);
    ::pthread_sigmask(SIG_SETMASK, &before, nullptr);
    if (error == 0) return thread;
    delete task;
    return std::nullopt;
}

} // namespace kvilt::detail
