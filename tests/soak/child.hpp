// Runs a life in a child process, so that a crash or a hang becomes a result.
#pragma once

#include "life.hpp"
#include <csignal>
#include <cstdio>
#include <cstring>
#include <stdexcept>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

namespace soak {

// The child is killed after `patience_seconds` without a sample, or that much processor time in all.
inline Trace trace_in_child(unsigned patience_seconds, const std::function<void(const Recorder&)>& life) {
    std::FILE* const samples = std::tmpfile();
    std::FILE* const messages = std::tmpfile();
    std::fflush(nullptr);
    const pid_t child = samples != nullptr && messages != nullptr ? ::fork() : -1;
    if (child < 0) throw std::runtime_error("cannot start a child process");
    const auto run = [&]() noexcept { // an exception ends the child, with its text among the messages
        const rlimit limit{patience_seconds, patience_seconds + 1};
        ::setrlimit(RLIMIT_CPU, &limit);
        ::prctl(PR_SET_PDEATHSIG, SIGKILL);
        ::dup2(::fileno(messages), STDERR_FILENO);
        ::alarm(patience_seconds);
        life([&](const Sample& sample) {
            std::fwrite(&sample, sizeof sample, 1, samples);
            std::fflush(samples);
            ::alarm(patience_seconds);
        });
        std::_Exit(0);
    };
    if (child == 0) run();
    int status = -1;
    ::waitpid(child, &status, 0);
    Trace trace{.finished = status == 0};
    std::rewind(samples);
    std::rewind(messages);
    for (Sample sample; std::fread(&sample, sizeof sample, 1, samples) == 1;) trace.samples.push_back(sample);
    for (int letter; (letter = std::fgetc(messages)) != EOF;) trace.messages += static_cast<char>(letter);
    if (WIFSIGNALED(status)) trace.messages += std::string("killed: ") + ::strsignal(WTERMSIG(status)) + "\n";
    std::fclose(samples);
    std::fclose(messages);
    return trace;
}

} // namespace soak
