// Runs part of a test in a forked child.
#pragma once

#include <sys/wait.h>
#include <unistd.h>

namespace child_process {

// Runs act() in a child process. It returns whether everything was correct.
template <class Act>
pid_t fork_child(Act act) noexcept {
    const pid_t child = ::fork();
    if (child != 0) return child;
    ::alarm(300);
    ::_exit(act() ? 0 : 1);
}

inline bool exited_cleanly(pid_t child) {
    int status = -1;
    ::waitpid(child, &status, 0);
    return status == 0;
}

} // namespace child_process
