// A helper for examples that show which data survives a process crash.
#pragma once

#include "expect.hpp"
#include <csignal>
#include <sys/wait.h>
#include <unistd.h>

// Runs `work` in a child process, which then kills itself with SIGKILL. Call this before opening any store.
template <class Work>
void run_until_killed(Work work) {
    const pid_t child = fork();
    if (child == 0) {
        work();
        std::fflush(nullptr); // SIGKILL would discard buffered output
        std::raise(SIGKILL);
    }
    int status = 0;
    waitpid(child, &status, 0);
    expect(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL, "the child process ran until it was killed");
}
