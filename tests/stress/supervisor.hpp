// Starts one child after another, decides how and when each ends, and watches for hangs and sanitizer reports.
#pragma once

#include "shared.hpp"
#include <csignal>
#include <cstdio>
#include <fstream>
#include <functional>
#include <map>
#include <sys/prctl.h>
#include <sys/wait.h>

namespace stress {

using Clock = std::chrono::steady_clock;

class Supervisor {
public:
    Supervisor(Shared& shared, std::string directory, std::uint64_t seed, std::chrono::seconds patience)
        : shared_(shared), directory_(std::move(directory)), random_(seed), patience_(patience) {}

    // Runs one child, and returns whether it was killed at work. Throws if it fails.
    bool run_life() {
        start();
        if (random_.one_in(4)) {
            random_.sleep_up_to(time_to_open_);
            order(Order::die, shared_.opened ? "life: killed after open" : "life: killed in open");
            return false;
        }
        await_recovery();
        random_.sleep_up_to(random_.pick({50ms, 500ms, 500ms, 3000ms}));
        if (shared_.life % 3 != 0) { // always waiting would spare long operations, such as a rebuild, from kills
            await_every_thread();
            random_.sleep_up_to(500ms);
        }
        const unsigned ending = random_.below(8);
        if (ending == 0) {
            order(Order::close, "life: closed");
        } else if (ending == 1) {
            shared_.order = Order::close;
            for (const Progress& thread : shared_.threads) await(thread, [] { return false; });
            random_.sleep_up_to(10ms);
            order(Order::die, "life: killed around close");
        } else {
            order(Order::die, "life: killed at work");
        }
        return ending > 1;
    }

    // Checks the outcome of the last kill. A normal exit also runs LeakSanitizer.
    void run_last_life() {
        start();
        order(Order::close, "life: closed");
    }

    std::uint64_t count_of(std::string_view operation) const {
        for (const Counter& counter : shared_.counters)
            if (operation == counter.name) return counter.count;
        return 0;
    }

    void print_counts() {
        for (unsigned n = 0; n < shared_.counters_used; ++n)
            counts_[shared_.counters[n].name] = shared_.counters[n].count;
        for (const auto& [name, count] : counts_) std::printf("%12llu  %s\n", count, name.c_str());
    }

private:
    void start() {
        ++shared_.life;
        shared_.seed = random_.next();
        shared_.order = Order::work;
        shared_.opened = shared_.recovered = false;
        for (Progress& thread : shared_.threads) thread.running = false;
        child_ = ::fork();
        require(child_ >= 0, "cannot fork");
        if (child_ != 0) return;
        ::prctl(PR_SET_PDEATHSIG, SIGKILL);
        ::dup2(::open(log_.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644), STDERR_FILENO);
        ::execl("/proc/self/exe", "kvilt_stress", "--child", directory_.c_str(), nullptr);
        ::_exit(127);
    }

    void await_recovery() {
        const auto begun = Clock::now();
        await("open", [&] { return shared_.opened.load(); });
        time_to_open_ = Clock::now() - begun;
        await("recovery", [&] { return shared_.recovered.load(); });
    }

    // Every thread has to finish an operation, or the kill would hide that it is stuck. The load is reduced after
    // a while, so that an operation which is merely starved on a busy machine does not count as hung.
    void await_every_thread() {
        std::map<const Progress*, std::uint64_t> steps;
        for (const Progress& thread : shared_.threads) steps[&thread] = thread.steps;
        const auto begun = Clock::now();
        for (const Progress& thread : shared_.threads)
            await(thread, [&] {
                if (Clock::now() - begun > 2s) shared_.order = Order::slow_down;
                return thread.steps != steps[&thread];
            });
        shared_.order = Order::work;
    }

    void order(Order ending, const char* name) {
        shared_.order = ending;
        await("the end of the process", [] { return false; });
        ++counts_[name];
    }

    void await(const Progress& thread, const std::function<bool()>& done) {
        if (!poll([&] { return !thread.running || done(); })) report_hang(shared_.counters[thread.operation].name);
    }
    void await(const char* what, const std::function<bool()>& done) {
        if (!poll(done)) report_hang(what);
    }

    // Waits for `done` or the child's end. It counts its own sleeps, so a suspended machine does not look like a hang.
    bool poll(const std::function<bool()>& done) {
        for (auto waited = 0ms; waited < patience_; waited += 2ms) {
            if (has_ended() || done()) return true;
            std::this_thread::sleep_for(2ms);
        }
        return false;
    }

    // A child writes to stderr only if something is wrong, so any output fails the run, however the child has ended.
    bool has_ended() {
        int status = 0;
        if (child_ == 0) return true;
        if (::waitpid(child_, &status, WNOHANG) != child_) return false;
        child_ = 0;
        const bool was_killed = WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL && shared_.order == Order::die;
        if (const std::string text = output(); !text.empty()) throw std::runtime_error(text);
        require(status == 0 || was_killed, "the child ended with wait status " + std::to_string(status));
        return true;
    }

    [[noreturn]] void report_hang(const char* what) {
        std::string text = std::string("hang: gave up waiting for ") + what;
        for (const Progress& thread : shared_.threads)
            if (thread.running) text.append("\n  a thread is in: ").append(shared_.counters[thread.operation].name);
        ::kill(child_, SIGABRT); // leaves a core file, if they are enabled
        ::waitpid(child_, nullptr, 0);
        throw std::runtime_error(text + "\n" + output());
    }

    std::string output() const {
        std::string text;
        std::getline(std::ifstream(log_), text, '\0');
        return text;
    }

    Shared& shared_;
    const std::string directory_;
    const std::string log_ = directory_ + "/stderr";
    Random random_;
    std::chrono::seconds patience_;
    Clock::duration time_to_open_ = 50ms;
    pid_t child_ = 0;
    std::map<std::string, unsigned long long> counts_;
};

} // namespace stress
