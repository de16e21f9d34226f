// Runs this program again as a child process, and reads its output.
#pragma once

#include <cstdio>
#include <cstdlib>
#include <string>
#include <vector>

#ifdef _WIN32
#include <windows.h>
#else
#include <csignal>
#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>
#endif

namespace platforms {

// The child calls `run_child(words)` instead of the tests. Its standard output is a pipe to this object.
int run_child(const std::vector<std::string>& words);

class Process {
public:
    // The words must be ASCII.
    explicit Process(const std::vector<std::string>& words) { start(words); }
    Process(const Process&) = delete;
    Process& operator=(const Process&) = delete;
    ~Process() {
        kill();
        close_pipe();
    }

    // Returns the next whole line, or "" once the child has ended.
    std::string read_line() {
        std::string line;
        for (char c = 0; read_byte(c);) {
            if (c == '\n') return line;
            if (c != '\r') line += c;
        }
        return {};
    }

#ifdef _WIN32
    unsigned long id() const { return process_.dwProcessId; }

    void kill() {
        if (process_.hProcess != nullptr) ::TerminateProcess(process_.hProcess, 9);
        wait();
    }
    // Returns whether the child has succeeded.
    bool wait() {
        if (process_.hProcess == nullptr) return false;
        DWORD code = 1;
        ::WaitForSingleObject(process_.hProcess, INFINITE);
        ::GetExitCodeProcess(process_.hProcess, &code);
        ::CloseHandle(process_.hProcess);
        ::CloseHandle(process_.hThread);
        process_.hProcess = nullptr;
        return code == 0;
    }

private:
    void start(const std::vector<std::string>& words) {
        char self[MAX_PATH];
        ::GetModuleFileNameA(nullptr, self, MAX_PATH);
        std::string command = "test --child";
        for (const std::string& word : words) command += " \"" + word + "\"";
        STARTUPINFOA startup{};
        startup.cb = sizeof startup;
        startup.dwFlags = STARTF_USESTDHANDLES;
        startup.hStdError = ::GetStdHandle(STD_ERROR_HANDLE);
        if (!::CreatePipe(&pipe_, &startup.hStdOutput, nullptr, 1 << 16) ||
            !::SetHandleInformation(startup.hStdOutput, HANDLE_FLAG_INHERIT, HANDLE_FLAG_INHERIT) ||
            !::CreateProcessA(self, command.data(), nullptr, nullptr, TRUE, 0, nullptr, nullptr, &startup, &process_))
            std::abort();
        ::CloseHandle(startup.hStdOutput);
    }
    bool read_byte(char& c) {
        DWORD count = 0;
        return ::ReadFile(pipe_, &c, 1, &count, nullptr) && count == 1;
    }
    void close_pipe() { ::CloseHandle(pipe_); }

    PROCESS_INFORMATION process_{};
    HANDLE pipe_ = nullptr;
#else
    long id() const { return id_; }

    void kill() {
        if (id_ != 0) ::kill(id_, SIGKILL);
        wait();
    }
    bool wait() {
        int status = -1;
        if (id_ != 0) ::waitpid(id_, &status, 0);
        id_ = 0;
        return status == 0;
    }

private:
    // Without exec(), which an emulator cannot follow. The parent must have no other threads.
    void start(const std::vector<std::string>& words) {
        int ends[2];
        std::fflush(stdout);
        if (::pipe(ends) == -1 || (id_ = ::fork()) == -1) std::abort();
        if (id_ == 0) {
            ::close(ends[0]);
            ::dup2(ends[1], STDOUT_FILENO);
            ::_exit(run_child(words));
        }
        ::close(ends[1]);
        pipe_ = ends[0];
    }
    bool read_byte(char& c) { return ::read(pipe_, &c, 1) == 1; }
    void close_pipe() { ::close(pipe_); }

    pid_t id_ = 0;
    int pipe_ = -1;
#endif
};

// For the child.
inline void say(const std::string& line) {
    if (std::puts(line.c_str()) == EOF || std::fflush(stdout) != 0) std::_Exit(3); // the parent is gone
}

} // namespace platforms
